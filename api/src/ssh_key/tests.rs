use super::*;

#[test]
fn invalid_public_keys_are_classified() {
    for valid in [
        "ssh-ed25519 AAAA a@b",
        "ssh-rsa AAAA\n",
        "# mine\r\n\r\necdsa-sha2-nistp256 AAAA\r\nsk-ssh-ed25519@openssh.com AAAA x",
        "restrict,command=\"echo a b\" ssh-ed25519 AAAA",
    ] {
        assert_eq!(check_public_keys(valid), Ok(()), "{valid}");
    }
    for (bad, expected) in [
        ("-----BEGIN OPENSSH PRIVATE KEY-----\nx", NotPublicKey::Private),
        ("-----BEGIN ENCRYPTED PRIVATE KEY-----", NotPublicKey::Private),
        ("PuTTY-User-Key-File-3: ssh-ed25519\nPublic-Lines: 2\n", NotPublicKey::PrivateOfPutty),
        ("---- BEGIN SSH2 PUBLIC KEY ----\nComment: \"x\"\n", NotPublicKey::Rfc4716),
        ("-----BEGIN PUBLIC KEY-----\nMIIB", NotPublicKey::Pem),
        ("hello", NotPublicKey::Other),
        ("", NotPublicKey::Other),
        ("ssh-ed25519", NotPublicKey::Other),
        ("ssh-ed25519 AAAA\nhello", NotPublicKey::Other),
    ] {
        assert_eq!(check_public_keys(bad), Err(expected), "{bad}");
    }
}

const ED25519: &str =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFUYsjtp/vux/gUEXjD7xRZgXnpaoGj4bQKWZmUvs7B1 ada@laptop";

fn spec(text: &str) -> SshKeySpec {
    SshKeySpec { public_key: text.to_owned() }
}

fn encoded(fields: &[&[u8]]) -> String {
    let field = |bytes: &&[u8]| [&u32::try_from(bytes.len()).unwrap().to_be_bytes()[..], *bytes].concat();
    STANDARD.encode(fields.iter().flat_map(field).collect::<Vec<u8>>())
}

#[test]
fn fingerprints_match_ssh_keygen() {
    for (key, fingerprint) in [
        (ED25519, "EQZHwumbN9A9O/qY94XlWB3BZwowkR0oK7bIga2BYew"),
        (
            "ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAAAgQDpunOhuXcCc8+fEaEVf51ugCQq/w2RQx+KSjaiwLnXlIvVzDNNKIY8EddAZ7o/\
             29u0Ff+rmjtnWc1LwjRUlfTRSjLYTreK2IN/vibL7Jj9jXv1zCZWEKlbw+/01WKRWxs5ynUqNTmwInFgmoXcC9Z8mdwPiuUQbvBI\
             cL5ICiz89w==",
            "8IhCHWN9pZr9S7D+BnL2+3xocQ9v+mlwBNtEiJq+UIk",
        ),
        (
            "ecdsa-sha2-nistp256 AAAAE2VjZHNhLXNoYTItbmlzdHAyNTYAAAAIbmlzdHAyNTYAAABBBHLlhLNHnMb2rAIGHQFftGbEtGRh\
             GhlcLzqxaXTGTqDvBeUGGZLasVv6oW46OLoybsFRyzxldc4dbN7kMpSIT8w=",
            "pNL327NVyXDbw8F2JPEWhm75O7hecj2vXONjzGoVD8U",
        ),
        (
            "ecdsa-sha2-nistp521 AAAAE2VjZHNhLXNoYTItbmlzdHA1MjEAAAAIbmlzdHA1MjEAAACFBAGh8C/XL2UMLfy+TdkGC4o3CyAx\
             4ji7u9X3HvTY8DhturShvFZWcdRI9qvRT0Hi/kljnzOgbaZqmCvahd+1T6dR1gCUCxXrcv5ajp3Bs228a0K5Jjp+NaKUHWUWHXNr\
             cyrR6bQ8+KNY0cDLj2xMEEqFHHDxirb1nVwng5pZXUmHyk1DQA==",
            "rje9SxtK7wYTPMtCbQ2GSX/X8IHaiXmuc+xTuDr5M1o",
        ),
        (
            "sk-ssh-ed25519@openssh.com AAAAGnNrLXNzaC1lZDI1NTE5QG9wZW5zc2guY29tAAAAIFUYsjtp/vux/gUEXjD7xRZgXnpao\
             Gj4bQKWZmUvs7B1AAAABHNzaDo=",
            "5nYi433bgOIGQ8Gzim5IJTZ9NFGX5hraoESQva4EDFo",
        ),
    ] {
        assert_eq!(spec(key).fingerprint(), Ok(format!("SHA256:{fingerprint}")), "{key}");
    }
}

#[test]
fn byte_order_mark_and_line_endings_are_ignored() {
    for text in [format!("\u{feff}{ED25519}\r\n"), format!("{ED25519}\n\n"), format!("# mine\n {ED25519}")] {
        assert_eq!(spec(&text).line(), ED25519);
        assert_eq!(spec(&text).fingerprint(), spec(ED25519).fingerprint());
    }
}

#[test]
fn anything_but_one_intact_key_is_refused() {
    use InvalidPublicKey::{Damaged, Format, Several, TooLong, TooWeak, Unsupported};
    let rsa = |modulus: &[u8]| format!("ssh-rsa {}", encoded(&[b"ssh-rsa", &[1, 0, 1], modulus]));
    for (text, expected) in [
        (format!("-----BEGIN OPENSSH PRIVATE KEY-----\n{}", "A".repeat(5000)), Format(NotPublicKey::Private)),
        (format!("{ED25519}\n-----BEGIN RSA PRIVATE KEY-----"), Format(NotPublicKey::Private)),
        ("PuTTY-User-Key-File-3: ssh-ed25519".to_owned(), Format(NotPublicKey::PrivateOfPutty)),
        ("\u{feff}---- BEGIN SSH2 PUBLIC KEY ----\r\n".to_owned(), Format(NotPublicKey::Rfc4716)),
        (String::new(), Format(NotPublicKey::Other)),
        (format!("{ED25519}\n{ED25519}"), Several),
        (format!("{ED25519}{}", "x".repeat(4097 - ED25519.len())), TooLong),
        (format!("restrict {ED25519}"), Unsupported),
        ("ssh-dss AAAA".to_owned(), Unsupported),
        (rsa(&[0x7f; 128]), TooWeak),
        (rsa(&[&[0, 0][..], &[0xff; 256][..]].concat()), Damaged),
        (ED25519.replace("Uvs7B1", "Uv"), Damaged),
        (ED25519.replace("Uvs7B1", "Uvs7B"), Damaged),
        (ED25519.replace("Uvs7B1", "Uvs7B!"), Damaged),
        (ED25519.replace("Uvs7B1", "Uvs7B1AAAA"), Damaged),
        (ED25519.replace("Uvs7B1", "Uv\ns7B1"), Damaged),
        (ED25519.replace("ssh-ed25519", "ssh-rsa"), Damaged),
        (format!("{ED25519}\r{ED25519}"), Damaged),
    ] {
        assert_eq!(spec(&text).fingerprint(), Err(expected), "{text}");
    }
    assert!(spec(&format!("{ED25519}{}", "é".repeat(4096 - ED25519.len()))).fingerprint().is_ok());
}

#[test]
fn damaged_line_does_not_take_the_other_keys_with_it() {
    let whole = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFUYsjtp/vux/gUEXjD7xRZgXnpaoGj4bQKWZmUvs7B1";
    assert_eq!(without_damaged_keys(&format!("{}\n{whole}", &whole[..40])).as_deref(), Some(whole));
    assert_eq!(without_damaged_keys(&whole[..40]), None);
}
