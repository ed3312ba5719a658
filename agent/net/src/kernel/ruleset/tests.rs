use super::*;

fn ruleset(members: &[&str], rules: &[&str], jumps: &[(&str, &str)]) -> Ruleset {
    let strings = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
    let mut ruleset = Ruleset::default();
    ruleset.set("members", "type ipv4_addr;", strings(members));
    ruleset.map(
        "out",
        "type ifname : verdict;",
        jumps.iter().map(|(key, to)| ((*key).to_owned(), (*to).to_owned())),
    );
    ruleset.chain("group", "", strings(rules));
    ruleset
}

#[test]
fn script_changes_only_differences() {
    let old = ruleset(&["10.0.0.5", "10.0.0.6"], &["accept"], &[("a", "jump x"), ("b", "jump x")]);
    assert_eq!(old.script_since(&old).unwrap(), "");
    let member = ruleset(&["10.0.0.6", "10.0.0.7"], &["accept"], &[("a", "jump x"), ("b", "jump x")]);
    let script =
        "delete element inet rempart members { 10.0.0.5 }\nadd element inet rempart members { 10.0.0.7 }\n";
    assert_eq!(member.script_since(&old).unwrap(), script);
    let rule = ruleset(&["10.0.0.5", "10.0.0.6"], &["drop"], &[("a", "jump x"), ("b", "jump y")]);
    let script = "delete element inet rempart out { b }\nadd element inet rempart out { b : jump y }\n\
                  flush chain inet rempart group\nadd rule inet rempart group drop\n";
    assert_eq!(rule.script_since(&old).unwrap(), script);
}

#[test]
fn changed_declaration_recreates_the_table() {
    let old = ruleset(&[], &[], &[]);
    let mut new = old.clone();
    new.set("members", "type ipv6_addr;", []);
    assert_eq!(new.script_since(&old), None);
    let mut new = old.clone();
    new.chain("group", "type filter hook input priority 0; policy drop;", []);
    assert_eq!(new.script_since(&old), None);
}
