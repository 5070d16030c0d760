//! TSIG keys in the files that DNS servers write: `tsig-keygen` of BIND, `keymgr -t` of Knot, and `ALGORITHM:NAME:SECRET`.

use quorate_base::secret::Secret;

/// One key, as the file spells it.
#[derive(Debug, Default)]
pub(super) struct WrittenKey {
    pub name: Option<String>,
    pub algorithm: Option<String>,
    pub secret: Option<Secret>,
}

/// The keys in a text. A text of one word is a secret without a name.
pub(super) fn keys(text: &str) -> Vec<WrittenKey> {
    if !text.contains(|c: char| c.is_whitespace() || c == '{') {
        let mut parts = text.rsplitn(3, ':');
        return vec![WrittenKey {
            secret: parts
                .next()
                .map(|it| Secret::new(it.trim_matches(['"', ';']))),
            name: parts.next().map(str::to_owned),
            algorithm: parts.next().map(str::to_owned),
        }];
    }

    let mut keys = vec![];
    let mut key = WrittenKey::default();
    let mut words = words(text).into_iter();
    while let Some(word) = words.next() {
        match word {
            "key" | "id:" => {
                keys.push(std::mem::take(&mut key));
                key.name = words.next().map(str::to_owned);
            }
            "algorithm" | "algorithm:" => key.algorithm = words.next().map(str::to_owned),
            "secret" | "secret:" => key.secret = words.next().map(Secret::new),
            _ => {}
        }
    }
    keys.push(key);
    keys.retain(|key| key.secret.is_some());
    keys
}

/// The words outside of comments, without quotes.
fn words(text: &str) -> Vec<&str> {
    let mut words: Vec<&str> = vec![];
    let mut is_in_comment = false;
    for line in text.lines() {
        let parts = line.split(|c: char| c.is_whitespace() || "{};".contains(c));
        for word in parts.filter(|word| !word.is_empty()) {
            // Base64 may begin with slashes too.
            let is_secret = words.last() == Some(&"secret:");
            if is_in_comment || word.starts_with("/*") {
                is_in_comment = !word.ends_with("*/");
            } else if word.starts_with('#') || word.starts_with("//") && !is_secret {
                break;
            } else {
                words.push(word.trim_matches(['"', '“', '”']));
            }
        }
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Vec<String> {
        let line = |key: WrittenKey| {
            let (name, algorithm) = (
                key.name.unwrap_or_default(),
                key.algorithm.unwrap_or_default(),
            );
            format!("{name} {algorithm} {}", key.secret.unwrap().expose())
        };
        keys(text).into_iter().map(line).collect()
    }

    #[test]
    fn each_server_has_its_spelling() {
        for text in [
            "key \"k\" {\n\talgorithm hmac-sha512;\n\tsecret \"//c2Vj==\";\n};",
            "# key \"old\" { secret \"x\"; };\n/* key old {\nsecret \"x\"; } */ key k{algorithm hmac-sha512;secret \"//c2Vj==\";}; // secret y",
            "# hmac-sha512:k://c2Vj==\nkey:\n  - id: k\n    algorithm: hmac-sha512\n    secret: //c2Vj==",
            "hmac-sha512:k://c2Vj==",
        ] {
            assert_eq!(read(text), ["k hmac-sha512 //c2Vj=="], "{text}");
        }
        assert_eq!(read("c2Vj"), ["  c2Vj"]);
        assert_eq!(read("secret \"c2Vj\";"), ["  c2Vj"]);
        assert_eq!(
            read("key a { secret \"1\"; };\nkey b { secret \"2\"; };"),
            ["a  1", "b  2"]
        );
        assert_eq!(read("c2Vj\nc2Vj"), [""; 0]);
    }
}
