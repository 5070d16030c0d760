//! The programs with which nginx and HAProxy follow the nodes. `cluster apply` keeps them on the servers under `forwarding`.

pub const DIRECTORY: &str = "/etc/quorate-forwarding";

/// Their names in [`DIRECTORY`], and their texts.
pub const PROGRAMS: [(&str, &str); 5] = [
    (
        "routes.lua",
        include_str!("../../deploy/forwarding/routes.lua"),
    ),
    (
        "nodes.lua",
        include_str!("../../deploy/forwarding/nodes.lua"),
    ),
    (
        "nginx.lua",
        include_str!("../../deploy/forwarding/nginx.lua"),
    ),
    (
        "nginx.conf",
        include_str!("../../deploy/forwarding/nginx.conf"),
    ),
    (
        "haproxy.lua",
        include_str!("../../deploy/forwarding/haproxy.lua"),
    ),
];
