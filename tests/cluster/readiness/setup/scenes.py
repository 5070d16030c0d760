"""Set-ups that would fail visitors, and sound ones that look alike. usage: scenes.py SCENE PROGRAMS"""

import base64
import os
import sys
import tempfile
import time
import tomllib
from pathlib import Path

from namespaces import isolate
from world import EU, EU2, EU6, NEW, OLD, US, US2, US6, World, until

HEALTH = "location = /health { return 200 ok; } "
WEB = HEALTH + "location = / { return 200 home; } return_404"
SPA = "default_type text/html; return 200 '<html>$uri</html>';"


def service(world, name, probes, *, zone="shop.zz", labels=None, values=None, providers=("main",), policy=""):
    """`probes` has a list of inline tables for each region, or one text in which ADDRESS stands for the first value."""
    values = values or [{"A": [EU]}, {"A": [US]}]
    text = f"name = '{name}'\n[policy]\nsteady = '0s'\n{policy}\n"
    for provider in providers:
        for label in labels or [name]:
            for kind in values[0]:
                text += f"[[record]]\nprovider = '{provider}'\nzone = '{zone}'\nname = '{label}'\ntype = '{kind}'\nttl = 60\n"
    for i, (region, own) in enumerate(zip(["eu", "us"], values, strict=True)):
        listed = [probes.replace("ADDRESS", next(iter(own.values()))[0])] if isinstance(probes, str) else probes[i]
        text += f"[[region]]\nname = '{region}'\nprobe = [{', '.join('{ ' + it + ' }' for it in listed)}]\n"
        text += "".join(f"values.{kind} = {addresses}\n" for kind, addresses in own.items())
    return world.write(f"{name}.toml", text)


def plain(port=80, address="ADDRESS"):
    return f"http = 'http://{address}:{port}/health'"


def secure(port, host, more=""):
    return f"http = 'https://ADDRESS:{port}/health', host = '{host}', ca = 'web'{more}"


def pair(world, port, eu, us, addresses=(EU, US)):
    """A web server in each region. A body with a certificate gets TLS."""
    for address, body in zip(addresses, [eu, us], strict=True):
        world.site((address, port), [f"{address}:{port}{' ssl' if 'ssl_certificate' in body else ''}"], body)


def titled(title):
    return HEALTH + f"location = / {{ default_type text/html; return 200 '<html><TITLE lang=en>{title}</TITLE>'; }} return_404"


def faults(world):
    both = world.certificate(["names.shop.zz", "second.shop.zz"])
    old = ["old.shop.zz"]
    world.site("web", [f"{it}:80" for it in [EU, EU2, US, US2]])
    pair(world, 8001, both + WEB, world.certificate(["names.shop.zz"]) + WEB)
    pair(world, 8002, world.certificate(old) + WEB, world.certificate(old, age=88) + WEB)
    cache = f"proxy_pass http://{EU}; proxy_cache pages; proxy_cache_valid 1h; add_header X-Cache-Status $upstream_cache_status;"
    pair(world, 8003, f"location / {{ {cache} }}", WEB)
    pair(world, 8004, SPA, SPA)
    pair(world, 8005, WEB, HEALTH + "location / { return 500; }")
    pair(world, 8006, WEB, "if ($host = vhost.shop.zz) { return 404; } " + WEB)
    pair(world, 8007, WEB, WEB)
    world.site("six", [f"[{EU6}]:8007"])
    pair(world, 8008, titled("Shoes: welcome"), titled("Welcome to your new server"))
    pair(world, 8009, WEB, HEALTH + "location / { return 302 https://beta.shop.zz/; }")
    pair(world, 8010, WEB, HEALTH + "location / { return 301 http://$host/; }")
    apex = world.certificate(["shop.zz", "www.shop.zz"])
    pair(world, 8011, apex + WEB, world.certificate(["shop.zz"]) + WEB)
    pair(world, 8012, WEB, titled("Apache2 Debian Default Page"))
    # The nodes' probes ask port 80, and visitors come to port 443 with an authority of their own.
    browser = world.certificate(["browser.shop.zz"])
    pair(world, 443, browser + WEB, world.certificate(["browser.shop.zz"], age=91) + WEB)
    world.serve()
    world.update("shop.zz", "add www.shop.zz 60 CNAME shop.zz.", f"add hint.shop.zz 60 HTTPS 1 . ipv4hint={EU}", f"add lb-eu.shop.zz 1 A {EU}")
    world.update("shop.zz", f"add stray.shop.zz 60 AAAA {EU6}", "add detour.shop.zz 60 HTTPS 1 eu.shop.zz.")
    two = [{"A": [EU, EU2]}, {"A": [US, US2]}]
    dual = [{"A": [EU], "AAAA": [EU6]}, {"A": [US], "AAAA": [US6]}]

    def apply(*arguments, **options):
        world.expect(0, [], "service", "apply", service(world, *arguments, **options))

    def fix_site(*arguments):
        pair(world, *arguments)
        world.serve()

    def proxy(body):
        world.site("proxy", [f"{EU}:80", f"{US}:80"], body, names="proxy.shop.zz")
        world.serve()

    def listen_on_six():
        world.site("six", [f"[{EU6}]:8007", f"[{US6}]:8007"])
        world.serve()

    cases = {
        "stray": (service(world, "stray", plain()), f"AAAA at main answers {EU6}, and no switch moves it",
                  lambda: world.update("shop.zz", "delete stray.shop.zz AAAA")),
        "detour": (service(world, "detour", plain()), "sends browsers to eu.shop.zz",
                   lambda: world.update("shop.zz", "delete detour.shop.zz HTTPS", "add detour.shop.zz 60 HTTPS 1 . alpn=h2")),
        "half": (service(world, "half", plain(), values=two), f"no probe of eu asks {EU2}",
                 lambda: apply("half", [[plain(address=it) for it in own["A"]] for own in two], values=two)),
        "names": (service(world, "names", secure(8001, "names.shop.zz"), labels=["names", "second"]),
                  "us does not serve second.shop.zz as eu does", lambda: fix_site(8001, both + WEB, both + WEB)),
        "cached": (service(world, "cached", plain(8003)), "comes from a cache", lambda: fix_site(8003, WEB, WEB)),
        "spa": (service(world, "spa", plain(8004)), "the page that any path gets", lambda: fix_site(8004, WEB, WEB)),
        "proxy": (service(world, "proxy", plain() + ", host = 'proxy.shop.zz'"), "the page that any path gets", lambda: proxy(WEB)),
        "broken": (service(world, "broken", plain(8005)), f"http://{US}:8005/: status 500", lambda: fix_site(8005, WEB, WEB)),
        "vhost": (service(world, "vhost", plain(8006)), "us does not serve vhost.shop.zz", lambda: fix_site(8006, WEB, WEB)),
        "default": (service(world, "default", plain(8008)), "its title has no word in common",
                    lambda: fix_site(8008, titled("Shoes (eu)"), titled("Shoes (us)"))),
        "staging": (service(world, "staging", plain(8009)), "it redirects to beta.shop.zz", lambda: fix_site(8009, WEB, WEB)),
        "loop": (service(world, "loop", plain(8010)), "it redirects to itself", lambda: fix_site(8010, WEB, WEB)),
        "apex": (service(world, "apex", secure(8011, "shop.zz"), labels=["@"]), "us does not serve www.shop.zz",
                 lambda: fix_site(8011, apex + WEB, apex + WEB)),
        "apache": (service(world, "apache", plain(8012)), "the default page of a web server", lambda: fix_site(8012, WEB, WEB)),
        "browser": (service(world, "browser", plain()), "the certificate expired", lambda: fix_site(443, browser + WEB, browser + WEB)),
        "hint": (service(world, "hint", plain()), f"has the hint {EU}", lambda: world.update("shop.zz", "delete hint.shop.zz HTTPS")),
        "dangling": (service(world, "dangling", [[plain(address=EU)], [plain(address=US)]],
                             values=[{"CNAME": ["lb-eu.shop.zz."]}, {"CNAME": ["lb-us.shop.zz."]}]),
                     "lb-us.shop.zz has no address", lambda: world.update("shop.zz", f"add lb-us.shop.zz 1 A {US}")),
        "six": (service(world, "six", plain(8007), values=dual), f"[{US6}]:8007", listen_on_six),
    }
    proxy("default_type application/json; return 200 '{}';")
    for file, words, _ in cases.values():
        world.expect(3, ["not protected: ", words], "service", "apply", file)
        world.expect(0, [], "service", "apply", "--yes", file)
    world.expect(0, ["at risk: the certificate of us for old.shop.zz ends on"], "service", "apply",
                 service(world, "old", secure(8002, "old.shop.zz")))
    for zone in ["moved", "copied", "synced"]:
        apply(zone, plain(), zone=f"{zone}.zz", labels=["app"], policy="max_publication = '10s'")
        world.is_protected(zone)
        world.delegate(f"{zone}.zz", "ns.new")
        world.ctl("switch", "drill", zone)
    cases["moved"] = (None, "the world asks ns.new.zz for moved.zz, which does not get", lambda: world.delegate("moved.zz", "ns.old"))
    for zone in ["copied", "synced"]:
        cases[zone] = (None, "its copy does not follow that at `main`", lambda zone=zone: world.delegate(f"{zone}.zz", "ns.old"))

    world.says("old", "at_risk", "the certificate of us for old.shop.zz ends on")
    for name, (_, words, _) in cases.items():
        world.says(name, "not_protected", words)
        world.expect(3, [words, "its set-up would fail visitors"], "switch", "drill", name)
    print(world.ctl("status")[1])

    # A known failure holds no other change, and a waiver ends it.
    apply("stray", plain(), policy="rise = 2")
    apply("stray", plain(), policy="waive = ['records']")
    world.is_protected("stray")
    world.expect(0, ["`records` is waived"], "switch", "drill", "stray")
    world.expect(3, ["no switch moves it"], "service", "apply", service(world, "stray", plain()))
    world.expect(0, [], "service", "apply", "--yes", "stray.toml")

    for *_, mend in cases.values():
        mend()
    fix_site(8002, world.certificate(old) + WEB, world.certificate(old) + WEB)
    world.expect(0, [], "switch", "drill", "old")
    for name in [*cases, "old"]:
        world.is_protected(name)

    # The key is replaced on disk and at BIND, and nobody reloads a node.
    before, world.secret = world.secret, base64.b64encode(os.urandom(32)).decode()
    world.named("old", OLD, "recursion no;", world.old_zones)
    until("BIND has the new key", lambda: world.ctl("provider", "check", "main", "--service", "stray")[0] == 3)
    world.expect(3, ["BADSIG", "a switch could fail at main"], "provider", "check", "main", "--service", "stray")
    assert before != world.secret
    world.write("main.key", world.secret)
    until("the nodes read the key", lambda: world.ctl("provider", "check", "main", "--service", "stray")[0] == 0)
    world.is_protected("stray")


def sound(world):
    world.site("web", [f"{it}:80" for it in [EU, EU2, US, US2, "10.0.0.10", "10.0.0.20"]])
    # Behind a CDN, only the active region happens to have a certificate for the record's name.
    pair(world, 8001, world.certificate(["*.shop.zz"]) + WEB, world.certificate(["www.shop.zz"]) + WEB)
    short = ["short.shop.zz"]
    pair(world, 8002, world.certificate(short) + WEB, world.certificate(short, age=4, days=6) + WEB)
    door = world.certificate(["door.shop.zz", "door2.shop.zz"])
    pair(world, 8003, door + WEB, door + 'if ($http_x_door != "open-sesame") { return 403; } ' + WEB)
    pair(world, 8004, "return 200 ok;", "return 200 ok;")
    pair(world, 8005, SPA, SPA)
    with_health = "default_type text/html; location = /health { return 200 '<html>fine</html>'; } location / { return 200 '<html>an app</html>'; }"
    pair(world, 8006, with_health, with_health)
    pair(world, 8007, *(HEALTH + f"location / {{ return 302 https://login-{it}.shop.zz/; }}" for it in ["eu", "us"]))
    world.serve()
    world.update("shop.zz", f"add lb-eu.shop.zz 60 A {EU}", f"add lb-eu.shop.zz 60 A {EU2}", f"add lb-us.shop.zz 60 A {US}",
                 f"add *.any.shop.zz 60 AAAA {EU6}")
    private = [{"A": ["10.0.0.10"]}, {"A": ["10.0.0.20"]}]
    balancers = [[plain(address="lb-eu.shop.zz")], [plain(address="lb-us.shop.zz")]]
    files = [
        service(world, "origin", secure(8001, "www.shop.zz")),
        service(world, "short", secure(8002, "short.shop.zz")),
        service(world, "door", secure(8003, "door.shop.zz", ", secrets = ['door']"), labels=["door", "door2"]),
        service(world, "port", plain(8004)),
        service(world, "static", "http = 'http://ADDRESS:8005/'"),
        service(world, "shell", plain(8006)),
        service(world, "login", plain(8007)),
        service(world, "tcp", "tcp = 'ADDRESS:80'"),
        service(world, "balancer", balancers, values=[{"A": [EU, EU2]}, {"A": [US]}]),
        service(world, "alias", balancers, values=[{"CNAME": ["lb-eu.shop.zz."]}, {"CNAME": ["lb-us.shop.zz."]}]),
        service(world, "hidden", plain(), zone="hidden.zz"),
        service(world, "two", plain(), zone="two.zz", providers=["main", "second"]),
        service(world, "twin", plain(), zone="twin.zz", values=private),
        service(world, "corp", plain(), zone="corp.zz", values=private),
        service(world, "corp2", plain(), zone="corp.zz", values=private),
    ]
    for file in files:
        world.expect(0, [], "service", "apply", file)
    for file in files:
        world.is_protected(file.stem)
        world.expect(0, ["nothing would stop"], "switch", "drill", file.stem)
    line = "the check `delegation` cannot be made for corp and 1 more"
    until(lambda: world.ctl("status"), lambda: line in world.ctl("status")[1])
    print(world.expect(0, [f"{len(files)} services are up and protected"], "status"))


def refusals(world):
    pair(world, 80, WEB, WEB)
    world.serve()
    world.update("shop.zz", f"add app.shop.zz 1 A {EU}", "add www.shop.zz 1 CNAME cdn.other.zz.", f"add plain.shop.zz 60 A {EU}",
                 "add linked.shop.zz 60 CNAME app.shop.zz.", "add mail.shop.zz 60 MX 1 app.shop.zz.", f"add eu.shop.zz 1 A {EU}",
                 f"add *.all.shop.zz 1 A {EU}")
    world.update("other.zz", "add cdn.other.zz 1 CNAME app.shop.zz.", server=NEW)
    names = [{"CNAME": ["eu.other.zz."]}, {"CNAME": ["us.other.zz."]}]
    direct = [[plain(address=EU)], [plain(address=US)]]
    for file, words in [
        (lambda: service(world, "app", [[plain(address="www.shop.zz")], direct[1]]), "asks www.shop.zz, which leads to app.shop.zz"),
        (lambda: service(world, "all", [[plain(address="eu.all.shop.zz")], direct[1]], labels=["*.all"]), "leads to *.all.shop.zz"),
        (lambda: service(world, "plain", direct, values=names), f"the name has the A record {EU}, so it can get no CNAME"),
        (lambda: service(world, "linked", direct), "the name has the CNAME record app.shop.zz"),
        (lambda: service(world, "mail", direct, values=names), "a record of type MX"),
    ]:
        world.expect(3, [words, "nothing was changed"], "service", "apply", "--yes", file())
    assert world.dig(OLD, "plain.shop.zz", "A") == EU

    # The probe's name begins to follow the record after the file was applied.
    world.expect(0, [], "service", "apply", service(world, "app", [[plain(address="eu.shop.zz")], direct[1]]))
    world.is_protected("app")
    world.update("shop.zz", "delete eu.shop.zz A", "add eu.shop.zz 1 CNAME app.shop.zz.")
    del world.sites[EU, 80]
    world.serve()
    until("a failover", lambda: world.dig(OLD, "app.shop.zz", "A") == US)
    log = world.home / "node-1.log"
    until("the probe reaches us", lambda: f"its name leads to {US}, an address of another region" in log.read_text(), 150)
    world.expect(3, [], "switch", "start", "app", "--to", "eu")
    assert world.dig(OLD, "app.shop.zz", "A") == US


def init(world):
    def attempt(code, parts, name, *more, standby=US):
        Path("out.toml").unlink(missing_ok=True)
        world.expect(code, parts, "service", "init", name, "--standby", standby, "--file", "out.toml", *more)
        assert Path("out.toml").exists() == (code == 0)
        if code == 0:
            world.expect(0, [], "service", "check", "out.toml")
            return tomllib.loads(Path("out.toml").read_text())
        return None

    def answer(body):
        world.site("web", [f"{it}:80" for it in [EU, EU2, US, US2, f"[{EU6}]", f"[{US6}]"]], body)
        world.serve()

    def urls(file):
        return [probe["http"] for probe in file["region"][0]["probe"]]

    world.update("shop.zz", f"add shop.zz 60 A {EU}", f"add www.shop.zz 60 A {EU}", f"add big.shop.zz 60 A {EU}",
                 f"add big.shop.zz 60 A {EU2}", f"add big.shop.zz 60 AAAA {EU6}")
    world.update("other.zz", f"add other.zz 60 A {EU}", server=NEW)
    up = "location = /up { return 200 up; } "
    sick = """location = /health { default_type application/json; return 503 '{"status":"DOWN","dependencies":{"dynamodb":"DOWN"}}'; } """
    answer(sick + up + "return_404")
    attempt(3, ["the health check of the primary region fails", "failing: dynamodb"], "shop.zz")
    answer(SPA)
    attempt(3, ["answers every path with the same page"], "shop.zz")
    assert urls(attempt(0, [], "shop.zz", "--probe", "/")) == [f"http://{EU}/"]
    answer(up + f"location / {{ {SPA} }}")
    assert urls(attempt(0, [], "shop.zz")) == [f"http://{EU}/up"]
    answer("return 200 ok;")
    attempt(3, ["answers every path with the same page"], "shop.zz")
    answer(HEALTH + "location / { return 200 hi; }")
    assert urls(attempt(0, [], "shop.zz")) == [f"http://{EU}/health"]
    answer(up + "location / { return 302 /login; }")
    assert urls(attempt(0, [], "shop.zz")) == [f"http://{EU}/up"]

    answer(WEB)
    file = attempt(0, ["www.shop.zz has the same address", "--also www.shop.zz"], "shop.zz")
    assert [(it["provider"], it["name"]) for it in file["record"]] == [("main", "@")]
    world.expect(0, ["www.shop.zz has the same address"], "service", "apply", "--dry-run", "out.toml")
    assert [it["name"] for it in attempt(0, [], "shop.zz", "--also", "www.shop.zz")["record"]] == ["@", "www"]
    assert attempt(0, [], "other.zz")["record"][0]["provider"] == "second"

    file = attempt(0, [], "big.shop.zz", standby=f"{US},{US2},{US6}")
    assert urls(file) == [f"http://{it}/health" for it in [EU, EU2, f"[{EU6}]"]]
    assert [region["min_up"] for region in file["region"]] == [1, 1]
    world.expect(0, [], "service", "apply", "out.toml")
    world.is_protected("big")

    private = world.certificate(["shop.zz"]) + WEB
    pair(world, 443, private, private)
    world.serve()
    attempt(3, ["port 443", "`ca`"], "shop.zz")


def cost(world):
    """A round of checks beside an hour of a calm node, with 1,000 services. A failing check repeats its round every 30 s."""
    count, window = int(os.environ.get("BENCH_SERVICES", "1000")), 120
    pair(world, 80, WEB, WEB)
    world.serve()
    Path("services").mkdir()
    names = [f"s{i}" for i in range(count)]
    for name in names:
        service(world, name, plain() + ", host = '" + name + ".moved.zz'", zone="moved.zz").rename(f"services/{name}.toml")
    for part in range(0, count, 100):
        world.update("moved.zz", *(f"add {name}.moved.zz 60 A {EU}" for name in names[part:part + 100]), server=NEW)

    def used():
        ticks = sum(sum(map(int, Path(f"/proc/{world.processes[f'node-{node}'].pid}/stat").read_text().split()[13:15])) for node in [1, 2, 3])
        return ticks, (world.home / "old.log").read_text().count("query: ")

    def measure(headline):
        until(lambda: world.ctl("status")[1][:500], lambda: headline in world.ctl("status")[1], 300)
        # The pauses of a failing check grow for a minute.
        time.sleep(70)
        before = used()
        time.sleep(window)
        return [after - earlier for earlier, after in zip(before, used(), strict=True)]

    world.delegate("moved.zz", "ns.new")
    began = time.monotonic()
    world.expect(0, [], "service", "apply", "--yes", "--timeout", "2m", "services")
    print(f"service apply of {count} files: {time.monotonic() - began:.1f} s")
    failing = measure(f"{count} services are not protected")
    world.delegate("moved.zz", "ns.old")
    calm = measure(f"{count} services are up and protected")
    for what, busy, idle in zip(["processor time", "questions to the provider"], failing, calm, strict=True):
        share = (busy - idle) / (window / 30) / (idle * 3600 / window)
        print(f"{what}: a round adds {share:.2%} to a calm hour ({busy} and {idle} in {window} s)")
        assert 0 < share < 0.1


if __name__ == "__main__":
    isolate()
    with tempfile.TemporaryDirectory() as home:
        world = World(Path(sys.argv[2]).resolve(), home)
        try:
            {"faults": faults, "sound": sound, "refusals": refusals, "init": init, "cost": cost}[sys.argv[1]](world)
        except AssertionError:
            world.show_logs()
            raise
