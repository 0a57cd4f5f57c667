//! Schema-less mutation of protobuf messages that keeps them well-formed.

use perdure_kernel::Random;

use super::Mutator;

/// Maximum nesting depth to mutate.
const DEPTH_MAX: u32 = 8;

/// Boundary values of integer types, as on the wire.
const NUMBERS: [u64; 9] = [
    0,
    1,
    u64::MAX,
    i64::MAX as u64,
    i64::MIN as u64,
    i32::MAX as u64,
    i32::MIN as i64 as u64,
    u32::MAX as u64,
    1 << 40,
];

#[derive(Clone, Debug, PartialEq)]
struct Field {
    number: u64,
    value: Value,
}

#[derive(Clone, Debug, PartialEq)]
enum Value {
    Number(u64),
    Fixed64([u8; 8]),
    Fixed32([u8; 4]),
    Bytes(Vec<u8>),
}

/// Mutates, drops or repeats one field, or takes one from `other`. `None` if `message` is malformed.
pub(super) fn changed(message: &[u8], other: &[u8], mutator: &mut Mutator<'_>) -> Option<Vec<u8>> {
    let mut fields = read(message)?;
    change(&mut fields, &read(other).unwrap_or_default(), mutator, 0);
    Some(written(&fields))
}

fn change(fields: &mut Vec<Field>, other: &[Field], mutator: &mut Mutator<'_>, depth: u32) {
    let at = mutator.place(fields.len());
    let choice = mutator.random().below(8);
    let Some(field) = fields.get_mut(at) else {
        if !other.is_empty() {
            fields.push(other[mutator.place(other.len() - 1)].clone());
        }
        return;
    };
    match choice {
        0 => drop(fields.remove(at)),
        1 => {
            let again = field.clone();
            fields.push(again);
        }
        _ => change_value(&mut field.value, other, mutator, depth),
    }
}

fn change_value(value: &mut Value, other: &[Field], mutator: &mut Mutator<'_>, depth: u32) {
    match value {
        Value::Number(number) => *number = mutator.one_of(&NUMBERS),
        Value::Fixed64(bytes) => *bytes = mutator.one_of(&[[0; 8], [0xff; 8], f64::NAN.to_le_bytes()]),
        Value::Fixed32(bytes) => *bytes = mutator.one_of(&[[0; 4], [0xff; 4]]),
        Value::Bytes(bytes) => {
            let inner = read(bytes).filter(|inner| !inner.is_empty() && depth < DEPTH_MAX);
            *bytes = match (inner, mutator.random().below(8)) {
                (_, 0) => Vec::new(),
                (Some(mut inner), 1..) => {
                    change(&mut inner, other, mutator, depth + 1);
                    written(&inner)
                }
                (None, 1..) => mutator.changed(bytes, b""),
            };
        }
    }
}

fn read(mut bytes: &[u8]) -> Option<Vec<Field>> {
    let mut fields = Vec::new();
    while !bytes.is_empty() {
        let tag = varint(&mut bytes)?;
        let value = match tag & 7 {
            0 => Value::Number(varint(&mut bytes)?),
            1 => Value::Fixed64(*bytes.split_off(..8)?.first_chunk()?),
            2 => {
                let length = usize::try_from(varint(&mut bytes)?).ok()?;
                Value::Bytes(bytes.split_off(..length)?.to_vec())
            }
            5 => Value::Fixed32(*bytes.split_off(..4)?.first_chunk()?),
            _ => return None,
        };
        fields.push(Field { number: Some(tag >> 3).filter(|number| *number > 0)?, value });
    }
    Some(fields)
}

fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for place in 0..10 {
        let byte = *bytes.split_off_first()?;
        value |= u64::from(byte & 0x7f) << (7 * place);
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

fn written(fields: &[Field]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for Field { number, value } in fields {
        let tag = number << 3;
        match value {
            Value::Number(number) => {
                put_varint(&mut bytes, tag);
                put_varint(&mut bytes, *number);
            }
            Value::Fixed64(fixed) => {
                put_varint(&mut bytes, tag | 1);
                bytes.extend_from_slice(fixed);
            }
            Value::Fixed32(fixed) => {
                put_varint(&mut bytes, tag | 5);
                bytes.extend_from_slice(fixed);
            }
            Value::Bytes(inner) => {
                put_varint(&mut bytes, tag | 2);
                put_varint(&mut bytes, inner.len() as u64);
                bytes.extend_from_slice(inner);
            }
        }
    }
    bytes
}

fn put_varint(bytes: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        bytes.push(value as u8 | 0x80);
        value >>= 7;
    }
    bytes.push(value as u8);
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    /// Fields 1 (-1), 2 ("ab"), 3 (a message with field 1), 4 (fixed).
    const MESSAGE: &[u8] =
        b"\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x12\x02ab\x1a\x02\x08\x05\x25\x01\x02\x03\x04";

    #[test]
    fn a_message_is_written_as_it_was_read() {
        let fields = read(MESSAGE).unwrap();
        assert_eq!(fields.len(), 4);
        assert_eq!(written(&fields), MESSAGE);
        assert_eq!(read(b"\x12\x05ab"), None);
    }

    #[test]
    fn a_changed_message_is_one() {
        let (mut mutator, mut message) = (Mutator::new(&[], 1), MESSAGE.to_vec());
        for _ in 0..10_000 {
            message = changed(&message, MESSAGE, &mut mutator).unwrap();
            message.truncate(if read(&message).is_some_and(|fields| fields.len() < 100) { usize::MAX } else { 0 });
        }
    }
}
