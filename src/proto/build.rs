//! Compiles the protocol without `protoc`: protox parses, tonic generates. The public messages also get `serde::Serialize`.

use std::{collections::BTreeSet, env, error::Error, path::PathBuf};

use tonic_prost_build::{Config, FileDescriptorSet};

const PROTOCOL: &str = "../../proto";
const PUBLIC: [&str; 5] = [
    "quorate/v1/verdict.proto",
    "quorate/v1/admin.proto",
    "quorate/v1/history.proto",
    "quorate/v1/lease.proto",
    "quorate/v1/watchdog.proto",
];
const PEERS: [&str; 3] = [
    "quorate/raft/v1/peer.proto",
    "quorate/raft/v1/store.proto",
    "quorate/vouch/v1/vouch.proto",
];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed={PROTOCOL}");
    let out = PathBuf::from(env::var("OUT_DIR")?);
    let files = protox::compile(PUBLIC.iter().chain(&PEERS), [PROTOCOL])?;
    // The reflection service of the daemon publishes the API, not the peers' protocol.
    let public = protox::compile(PUBLIC, [PROTOCOL])?;
    std::fs::write(
        out.join("quorate_v1.bin"),
        prost::Message::encode_to_vec(&public),
    )?;
    let mut config = Config::new();
    config.bytes(["."]).btree_map([".quorate.v1"]);
    derive_serialize(&mut config, &public);
    tonic_prost_build::configure().compile_fds_with_config(files, config)?;
    Ok(())
}

/// Makes the public messages their own JSON. `lib.rs` has the functions for what serde cannot know.
fn derive_serialize(config: &mut Config, public: &FileDescriptorSet) {
    config.type_attribute(".quorate.v1", "#[derive(serde::Serialize)]");
    config.enum_attribute(".quorate.v1", "#[serde(rename_all = \"lowercase\")]");
    config.field_attribute(".quorate.v1.ExportHistoryResponse.data", "#[serde(skip)]");
    config.field_attribute(".quorate.v1.ExportEvidenceResponse.data", "#[serde(skip)]");
    config.field_attribute(".quorate.v1.BackupResponse.data", "#[serde(skip)]");
    for field in ["confirmation", "allows_batches", "following"] {
        let path = format!(".quorate.v1.PreviewServiceResponse.{field}");
        config.field_attribute(path, "#[serde(skip)]");
    }
    config.field_attribute(
        ".quorate.v1.ListMembersResponse.lease_holders",
        "#[serde(skip)]",
    );
    let files = || {
        public
            .file
            .iter()
            .filter(|file| file.package() == "quorate.v1")
    };
    let enums: BTreeSet<&str> = files()
        .flat_map(|file| &file.enum_type)
        .map(protox::prost_reflect::prost_types::EnumDescriptorProto::name)
        .collect();
    for message in files().flat_map(|file| &file.message_type) {
        for field in &message.field {
            let path = format!(".quorate.v1.{}.{}", message.name(), field.name());
            if field.name() == "consequences" {
                config
                    .field_attribute(&path, "#[serde(skip_serializing_if = \"Option::is_none\")]");
            }
            let function = match field.type_name().trim_start_matches(".quorate.v1.") {
                ".google.protobuf.Timestamp" => "timestamp".to_owned(),
                name if enums.contains(name) => format!("enum_word::<{name}, _>"),
                _ => continue,
            };
            let attribute = format!("#[serde(serialize_with = \"crate::{function}\")]");
            config.field_attribute(path, attribute);
        }
    }
}
