"""Imports the images of the Go shop into the private engine.  Kafka's has Apache's jars, and reads the
``KAFKA_`` variables as the public image does."""

import shutil
import sys
from pathlib import Path

from polyarch.own_systems.readers.engine import connect, find_engine

sys.path.append(str(Path(__file__).parents[1] / "engine"))
from images import command, image, make_all

JAVA = Path(shutil.which("java")).resolve()
JARS = (Path(__file__).parents[2] / ".venv-kafka/kafka/libs").resolve()
RUN = f"{JAVA} -Xmx512m -XX:TieredStopAtLevel=1 -cp '{JARS}/*'"
START = f"""#!/bin/sh
set -e
env | awk -F= '/^KAFKA_/ {{ name = tolower(substr($1, 7)); gsub("_", ".", name);
    print name "=" $2 }}' >/tmp/settings
echo log.dirs=/var/lib/kafka/data >>/tmp/settings
{RUN} kafka.tools.StorageTool format --ignore-formatted \\
    --cluster-id cG9seWFyY2gtY2x1c3Rlcg --config /tmp/settings
exec {RUN} kafka.Kafka /tmp/settings
"""
CHECK = "#!/bin/sh\nexec nc localhost 9092 </dev/null\n"  # the broker's jars come without its tools

make_all(client := connect(find_engine()))
client.tag("busybox:latest", "debian", "stable-slim")
client.tag("postgres:17", "postgres", "15")
image(
    client, "kafka:built", programs=[str(JAVA)],
    trees=[JAVA.parents[1] / "lib", JAVA.parents[1] / "conf", JARS],
    texts={"/etc/kafka/docker/run": START, "/opt/kafka/bin/kafka-broker-api-versions.sh": CHECK},
    folders=["/var/lib/kafka/data"],
    changes=[command("/etc/kafka/docker/run"), "EXPOSE 9092", "VOLUME /var/lib/kafka/data"],
)  # fmt: skip
client.tag("kafka:built", "apache/kafka", "4.1.2")
