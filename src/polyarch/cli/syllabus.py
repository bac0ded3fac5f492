"""The questions of a course on distributed systems, which ``polyarch answer`` lists."""

from __future__ import annotations

from rich.text import Text

from polyarch.cli import output

SYLLABUS = {
    "Client-server and tiers": {
        "client_server": "How far does one server scale?",
        "two_tier": "Should clients be thin or fat?",
        "vertical distribution": "What does each tier cost?",
        "horizontal distribution": "How much do more servers help?",
        "scaling up or out": "A larger machine, or more of them?",
        "transparency": "What is hidden from clients?",
    },
    "Services and functions": {
        "service_oriented": "What does finding a service cost?",
        "microservices": "What does splitting a system cost?",
        "complexity": "What makes a system hard to operate?",
        "technology_diversity": "What does a second language cost?",
        "functions": "When does serverless pay off?",
        "message_broker": "When does a broker lose events?",
    },
    "Peer to peer and hybrids": {
        "peer to peer": "What is special about peer to peer?",
        "chord": "How does a structured overlay scale?",
        "flooding": "What does a search by flooding cost?",
        "gossip": "Does gossip reach every peer?",
        "superpeers": "How much work does a superpeer do?",
        "swarm": "When does BitTorrent stall?",
        "edges": "How stale are an edge's copies?",
        "proof_of_work": "What does a blockchain cost?",
    },
    "Servers and clusters": {
        "server design": "Threads or a finite-state machine?",
        "thread_pool": "What if all threads are blocked?",
        "event_loop": "Do more cores help an event loop?",
        "server state": "What does a crash do to sessions?",
        "request switching": "How evenly does a switch spread load?",
        "dns_round_robin": "What if DNS names a dead server?",
        "service_mapping": "Partition, replicate or cache?",
    },
    "Virtualisation and migration": {
        "containerisation": "What does isolating a server cost?",
        "live_migration": "How long does a moving VM pause?",
        "mobile_code": "Should the code or the data move?",
    },
    "Coordination": {
        "logical_clocks": "What do logical clocks cost?",
        "mutual exclusion": "How many messages does a lock take?",
        "leader election": "How long does an election take?",
        "concurrency_control": "What goes wrong without locks?",
    },
    "Replication and consistency": {
        "replication": "What does a replicated write cost?",
        "cap": "What is lost in a network partition?",
        "sharded": "How much throughput do shards add?",
    },
    "Fault tolerance and security": {
        "spof": "What is a single point of failure?",
        "highly_available": "What does surviving a crash cost?",
        "swim": "How soon is a crash detected?",
        "consensus": "What does agreement cost?",
        "two_phase_commit": "What if the coordinator crashes?",
        "sagas": "What do sagas give up?",
        "security": "What can an attacker do?",
    },
}
"""By topic: the words after ``polyarch answer``, and the question that they answer."""


def print_syllabus() -> None:
    """Print the questions by topic, each with its command."""
    out = output.console()
    width = max(len(question) for questions in SYLLABUS.values() for question in questions.values())
    for topic, questions in SYLLABUS.items():
        out.print(Text(topic, "bold"))
        for words, question in questions.items():
            command = Text(f"polyarch answer {words}", "cyan")
            out.print(Text.assemble(f"  {question:<{width}}  ", command), soft_wrap=True)
        out.print()
    out.print("Every architecture in polyarch list has an answer too.")
    out.print('You can also ask in words: polyarch answer "How does a DHT scale?"')
    out.print("Add --stored to read an answer without measuring it again.")
