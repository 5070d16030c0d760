"""Whether a standby would admit the primary's clients. pg_hba.conf is not replicated."""

from __future__ import annotations

from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network
from typing import Any, Union

ACCESS_FACTS = """
    (SELECT jsonb_agg(rule ORDER BY line_number) FROM (SELECT line_number, type, database, user_name, address, netmask, auth_method
        FROM pg_hba_file_rules WHERE type <> 'local' AND error IS NULL) AS rule) AS access_rules,
    (SELECT jsonb_agg(client) FROM (SELECT DISTINCT datname, usename, client_addr << '127.0.0.0/8' OR client_addr = '::1' AS is_local,
        family(client_addr) FROM pg_stat_activity WHERE backend_type = 'client backend' AND client_addr IS NOT NULL
            AND datname IS NOT NULL AND usename IS NOT NULL) AS client) AS clients"""

Row = dict[str, Any]
Network = Union[IPv4Network, IPv6Network]


def shut_out(clients: list[Row], rules: list[Row]) -> set[str]:
    """The clients that no address would help. The other region's application has addresses that nobody here knows."""
    return {f"{client['usename']} to {client['datname']}" for client in clients if not may_enter(client, rules)}


def may_enter(client: Row, rules: list[Row]) -> bool:
    rejected: list[Network] = []
    for rule in rules:
        pairs = (client["datname"], rule["database"]), (client["usename"], rule["user_name"])
        network = network_of(rule, client["family"])
        if rule["auth_method"] == "reject":
            if network and rule["type"] == "host" and all(names(name, words) for name, words in pairs):
                rejected.append(network)
        elif all(may_name(name, words) for name, words in pairs):
            if not network:
                return True
            is_relevant = client["is_local"] or not network.is_loopback
            is_covered = any(network[0] in other and network[-1] in other for other in rejected)
            if is_relevant and not is_covered:
                return True
    return False


def names(name: str, words: list[str]) -> bool:
    return name in words or "all" in words


def may_name(name: str, words: list[str]) -> bool:
    """Groups and patterns get the benefit of the doubt."""
    return names(name, words) or any(word.startswith(("+", "/", "same")) for word in words)


def network_of(rule: Row, family: int) -> Network | None:
    """`None` for a name."""
    if rule["address"] == "all":
        return ip_network("0.0.0.0/0" if family == 4 else "::/0")
    if not rule["netmask"]:
        return None
    return ip_network((rule["address"], f"{int(ip_address(rule['netmask'])):b}".count("1")), strict=False)
