"""The remedy for nginx's fail_timeout."""

from polyarch.diagnosis.findings.remedies.upstreams import eager_files, with_short_timeouts

SITE = """upstream a {
    server x:1 fail_timeout=30s backup;
    # server old:1;
    server y:1 ;
}
server { listen 80; }"""


def test_only_the_servers_of_an_upstream_change():
    assert with_short_timeouts(SITE) == (
        SITE.replace("fail_timeout=30s backup", "backup fail_timeout=1s").replace(" ;", " fail_timeout=1s;")
    )


def test_files_are_found_in_a_mounted_folder(tmp_path):
    (tmp_path / "sites").mkdir()
    (tmp_path / "sites/a.conf").write_text(SITE)
    (tmp_path / "sites/b.conf").write_text("server { listen 81; }")
    mounts = ["/var/cache", {"type": "bind", "source": "./sites", "target": "/etc/nginx/conf.d"}]
    assert list(eager_files([{"volumes": mounts}], tmp_path)) == ["/etc/nginx/conf.d/a.conf"]
