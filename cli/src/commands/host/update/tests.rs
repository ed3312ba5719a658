use super::*;
use crate::args::{Args, Command};

#[test]
fn host_name_is_substituted_only_if_it_is_a_literal_shell_word() {
    let template = "ssh root@{host} 'echo {host}'";
    assert_eq!(command_line(template, "h-1.example").unwrap(), "ssh root@h-1.example 'echo h-1.example'");
    for name in ["", "-oProxyCommand=x", "a b", "a;b", "$(a)", "a`b`", "a'", "a\"", "a\nb", "a*", "~a", "a/b"]
    {
        assert!(command_line(template, name).is_err(), "{name:?}");
    }
    assert!(command_template("ssh root@host-1 reboot").unwrap_err().contains("must contain {host}"));
}

#[test]
fn resumed_update_skips_earlier_and_repeated_hosts() {
    let names = || ["c", "a", "c", "b"].map(str::to_owned).to_vec();
    assert_eq!(starting_at(names(), None).unwrap(), ["c", "a", "b"]);
    assert_eq!(starting_at(names(), Some(&"a".to_owned())).unwrap(), ["a", "b"]);
    assert!(starting_at(names(), Some(&"d".to_owned())).unwrap_err().text.contains("not among the hosts"));
}

#[test]
fn last_resume_option_wins() {
    let parse = |options: &str| {
        let line = format!("rempart host update --run {{host}} {options}");
        match Args::try_parse_from(line.split(' ')).unwrap().command {
            Command::Host(crate::commands::host::Command::Update(update)) => (update.from, update.resume),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(parse("--resume a --resume b"), (None, Some("b".to_owned())));
    assert_eq!(parse("--resume a --from b"), (Some("b".to_owned()), None));
}

#[test]
fn only_urgent_findings_stop_an_update() {
    let stops = |urgency, symptom: &str| {
        let finding = Finding {
            urgency,
            symptom: symptom.to_owned(),
            message: String::new(),
            next: String::new(),
            message_id: None,
            next_id: None,
        };
        stops_update(&finding, &["host-disk".to_owned()])
    };
    assert!(stops(Urgency::Now, "controller-down"));
    assert!(stops(Urgency::Soon, Finding::CEPH));
    // Versions differ during every update of the agents.
    assert!(!stops(Urgency::Soon, "versions-differ"));
    assert!(!stops(Urgency::Now, Finding::NO_CAPACITY) && !stops(Urgency::Now, "host-disk"));
}
