//! The names of instances as those of hosts: what is called a name there may be longer than Linux takes, or have several labels.

/// The longest label of a host's name that Linux takes.
const MAX_LABEL: usize = 63;

/// The longest name of a host that Linux takes.
const MAX_NAME: usize = 64;

/// What a guest is given by cloud-init: [`short`], and as many of the other labels as fit.
pub fn hostname(name: &str) -> String {
    let mut whole = short(name);
    for next in name.split('.').skip(1).map(label) {
        if whole.len() + 1 + next.len() > MAX_NAME {
            break;
        }
        whole.push('.');
        whole.push_str(&next);
    }
    whole
}

/// Its first label: what DHCP tells, and what others of its network find it by.
pub fn short(name: &str) -> String {
    label(name.split('.').next().unwrap_or_default())
}

fn label(label: &str) -> String {
    let short: String = label.chars().take(MAX_LABEL).collect();
    short.trim_end_matches('-').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hosts_name_is_one_that_linux_takes() {
        assert_eq!(hostname("web-1"), "web-1");
        assert_eq!(hostname(&"x".repeat(128)), "x".repeat(63));
        let long = format!("{}-a.{}", "x".repeat(62), "y".repeat(10));
        assert_eq!(hostname(&long), "x".repeat(62));
        let fitting = format!("{}.{}", "a".repeat(40), "b".repeat(23));
        assert_eq!(hostname(&fitting), fitting);
        assert_eq!(hostname(&format!("{fitting}.c")), fitting);
        assert_eq!(hostname(&format!("{fitting}b.c")), "a".repeat(40));
        assert_eq!(short(&long), "x".repeat(62));
    }
}
