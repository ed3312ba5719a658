use super::*;

const BLOCK: u64 = BLOCK_BYTES as u64;

fn decode(mut body: &[u8], volume_bytes: u64) -> Result<Vec<Record>, FormatError> {
    let (mut decoder, mut records) = (Decoder::new(body.len() as u64, volume_bytes), Vec::new());
    while decoder.has_record()? {
        let record = decoder.decode(*body.first_chunk().unwrap())?;
        let data = if let Record::Data(range) = &record { range.end - range.start } else { 0 };
        body = &body[HEADER_BYTES + usize::try_from(data).unwrap()..];
        records.push(record);
    }
    Ok(records)
}

#[test]
fn adjacent_ranges_of_one_type_share_a_record() {
    let mut encoder = Encoder::default();
    [3, 4, 0].into_iter().for_each(|block| encoder.push_data(block * BLOCK, &vec![1; BLOCK_BYTES]));
    [1, 2].into_iter().for_each(|block| encoder.push_zeroes(block * BLOCK..(block + 1) * BLOCK));
    assert_eq!(encoder.span_bytes(), 5 * BLOCK);
    let expected =
        [Record::Data(3 * BLOCK..5 * BLOCK), Record::Data(0..BLOCK), Record::Zeroes(BLOCK..3 * BLOCK)];
    assert_eq!(decode(&encoder.into_bytes(), 5 * BLOCK).unwrap(), expected);
}

#[test]
fn invalid_bodies_are_refused_by_their_headers() {
    let record = |kind: u8, offset: u64, length: u64| {
        [&[kind][..], &offset.to_be_bytes(), &length.to_be_bytes()].concat()
    };
    for (body, expected) in [
        (record(b'd', 0, BLOCK), FormatError::UnknownType),
        (record(ZEROES, 512, BLOCK), FormatError::Unaligned),
        (record(ZEROES, 0, 0), FormatError::Unaligned),
        (record(ZEROES, 1 << 40, BLOCK), FormatError::OutOfRange),
        (record(ZEROES, BLOCK.wrapping_neg(), BLOCK), FormatError::OutOfRange),
        (record(ZEROES, 0, MAX_SPAN_BYTES).repeat(2), FormatError::TooLong),
        (record(DATA, 0, BLOCK), FormatError::Truncated),
        (vec![ZEROES], FormatError::Truncated),
    ] {
        assert_eq!(decode(&body, 1 << 40), Err(expected));
    }
}

#[test]
fn checksum_depends_on_content_and_offset_but_not_on_order_or_holes() {
    let of = |blocks: &[(u64, u8)]| {
        let mut checksum = Checksum::default();
        blocks.iter().for_each(|(block, byte)| checksum.add(block * BLOCK, &vec![*byte; BLOCK_BYTES]));
        checksum
    };
    let checksum = of(&[(0, 1), (5, 2)]);
    assert_eq!(checksum, of(&[(5, 2), (3, 0), (0, 1)]));
    assert!(
        [of(&[(0, 2), (5, 1)]), of(&[(0, 1)]), of(&[(0, 1), (6, 2)])].iter().all(|other| *other != checksum)
    );
    assert_ne!(of(&[(0, 1), (1, 1)]), Checksum::default());
    // Other clients compute it too. This value is from the reference implementation of XXH3.
    assert_eq!("d879233691c2f0071b9656913b507bae".parse(), Ok(checksum));
}
