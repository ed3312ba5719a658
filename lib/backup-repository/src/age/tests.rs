use super::*;
use crate::key::identities;

/// Test key pairs and files from the reference implementation (age 1.1.1); none is a real secret.
const PUBLIC: &str = "age1pka0nqsxee0alpd7umdg60s0t82cxjt6ws9c5x66epxyd6up798q2gy7yd";
const PRIVATE: &str = "AGE-SECRET-KEY-1AEAGP90ZQRGV2R7RYZHQ2C5EQ0R3VGYSFQWFRYA8MQXUFT9ZAMDSTKEYX5";
const PRIVATE_2: &str = "AGE-SECRET-KEY-13LCA34AAEPKMPU9HYA295RURJ7PA60FMTW6T2H5W672LKP5YHKWSERCLJU";
/// "a backup of a cluster", encrypted to both recipients.
const TO_BOTH: &str = "\
    YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBJUUkxSTlsVnpMOVp3R0xWSzAyZitqWG4yd1BvRDRuTDZoak5kMUtMdndVCkFabzd1ND\
    lQK3J3ZEtYVC9URnh5T1d5YVFqeTYveEVJK3dBSzVwMFArRVkKLT4gWDI1NTE5IFBaWWJac0NqZ1o2cDNtQXV6U3JGWUFtSWoyQkNJSkxhUGFO\
    OUF4UzcveEkKWTdDOXhRbFZQRHF3aFcxSzNYWW1hRXdkVkEwUGNoS2p2V3Q1OURpb1lmOAotLS0gOGxCdEhkTCtHQzFCZnVQbjJoQURGZ0Qxel\
    NlSXJQRFVyQTMzWHlwWTZROApeCIPxV1/BjIiA7bxuiUPq/xG1jUSa4NK4Owm/esgKjvt2YWbhvnWn0f6o7+N1GJyO679bSNo=\
    ";
/// An empty file, encrypted to the second recipient.
const EMPTY_FILE: &str = "\
    YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBJOEJpK3RVNm1qQUJLQmx3Q01sTDk2MzFDYy9la29WN3p0aXhZL0oxbEhzCjN1OVBiY2\
    hUR2ZzYmxoTkR1alcveWJLZlNBc0xZSTRHVWV2YkpsQ1lrSzAKLS0tIFhLRU1iUDIvOXhtUmlJYVY3amVsZmdBbTdYdFRFbUYwa2ZrTVcxSDRq\
    RFkKB1RgBs8VuITql5zSIJ8egXfCkq8tZU0xlt7ZMCRIIdc=\
    ";

fn key(text: &str) -> Vec<Identity> {
    identities(text).unwrap()
}

fn golden(text: &str) -> Vec<u8> {
    base64::engine::general_purpose::STANDARD.decode(text).unwrap()
}

fn decrypt(keys: &[Identity], file: &[u8]) -> io::Result<Vec<u8>> {
    let mut clear = Vec::new();
    AgeDecryptor::begin(keys, file)?.read_to_end(&mut clear)?;
    Ok(clear)
}

fn encrypt(recipients: &[Recipient], clear: &[u8]) -> Vec<u8> {
    let mut encryptor = AgeEncryptor::begin(recipients, Vec::new()).unwrap();
    encryptor.write_all(clear).unwrap();
    encryptor.finish().unwrap()
}

#[test]
fn keys_match_the_reference_implementation() {
    let identity = key(&format!("# created: then\n\n{PRIVATE}\n")).remove(0);
    assert_eq!(identity.recipient().unwrap().to_string(), PUBLIC);
    assert_eq!(identity.to_text(), PRIVATE);
    assert_eq!(PUBLIC.parse::<Recipient>().unwrap().to_string(), PUBLIC);
    let new = Identity::generate().unwrap();
    let text = new.to_text();
    assert_eq!(key(&text)[0].recipient().unwrap(), new.recipient().unwrap());
}

#[test]
fn invalid_key_is_refused_without_echoing_secrets() {
    for bad in
        ["", "age1", &PUBLIC[..61], &PUBLIC.replace("pka0", "pka2"), &format!("{PUBLIC}q"), "age1Pka0nqs"]
    {
        assert!(bad.parse::<Recipient>().is_err(), "{bad}");
    }
    let error = PRIVATE.parse::<Recipient>().unwrap_err().to_string();
    assert!(error.contains("private key") && !error.contains(&PRIVATE[20..]), "{error}");
    let error = identities(&PRIVATE[..70]).unwrap_err().to_string();
    assert!(error.contains("AGE-SECRET-KEY-1...") && !error.contains(&PRIVATE[20..40]), "{error}");
    assert!(identities("# nothing\n").is_err());
}

#[test]
fn decrypts_files_of_the_reference_implementation() {
    for private in [PRIVATE, PRIVATE_2] {
        assert_eq!(decrypt(&key(private), &golden(TO_BOTH)).unwrap(), b"a backup of a cluster\n");
    }
    assert_eq!(decrypt(&key(PRIVATE_2), &golden(EMPTY_FILE)).unwrap(), b"");
    let error = decrypt(&key(PRIVATE), &golden(EMPTY_FILE)).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::PermissionDenied, "{error}");
}

#[test]
fn round_trips_for_each_recipient() {
    let keys = [Identity::generate().unwrap(), Identity::generate().unwrap()];
    let recipients: Vec<_> = keys.iter().map(|key| key.recipient().unwrap()).collect();
    for length in [0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1, 3 * CHUNK_BYTES] {
        let clear: Vec<u8> = (0..length).map(|at| u8::try_from(at * 7 % 251).unwrap()).collect();
        let file = encrypt(&recipients, &clear);
        for key in &keys {
            assert_eq!(decrypt(std::slice::from_ref(key), &file).unwrap(), clear, "{length}");
        }
        assert!(decrypt(&[Identity::generate().unwrap()], &file).is_err());
    }
    assert!(AgeEncryptor::begin(&[], Vec::new()).is_err());
}

#[test]
fn modification_or_truncation_is_detected() {
    let identity = Identity::generate().unwrap();
    let file = encrypt(&[identity.recipient().unwrap()], b"some content that matters");
    let keys = [identity];
    for at in 0..file.len() {
        let mut changed = file.clone();
        changed[at] ^= 1;
        assert!(decrypt(&keys, &changed).is_err(), "byte {at} was changed");
        assert!(decrypt(&keys, &file[..at]).is_err(), "cut at byte {at}");
    }
    let mut longer = file.clone();
    longer.push(0);
    assert!(decrypt(&keys, &longer).is_err());
}

#[test]
fn dropped_or_swapped_chunks_are_detected() {
    let identity = Identity::generate().unwrap();
    let clear = vec![7; 3 * CHUNK_BYTES];
    let file = encrypt(&[identity.recipient().unwrap()], &clear);
    let keys = [identity];
    let chunk = CHUNK_BYTES + TAG_BYTES;
    let begin = file.len() - 3 * chunk;
    let (head, body) = file.split_at(begin);
    let without_end = [head, &body[..2 * chunk]].concat();
    let without_middle = [head, &body[..chunk], &body[2 * chunk..]].concat();
    let swapped = [head, &body[chunk..2 * chunk], &body[..chunk], &body[2 * chunk..]].concat();
    for damaged in [without_end, without_middle, swapped] {
        assert!(decrypt(&keys, &damaged).is_err());
    }
}
