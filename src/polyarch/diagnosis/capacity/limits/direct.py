"""A system whose services call each other directly, because the wires would lower its capacity."""

from __future__ import annotations

import dataclasses
from typing import cast

from msgspec.structs import replace

from polyarch.core import parameter
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.description.model import Description, Service
from polyarch.own_systems.system import OwnSystem


class Direct(OwnSystem):
    """Your own system, without the wires between its services."""

    direct: bool = parameter(False, "whether its services bypass the wires")

    @property
    def description(self) -> Description:
        before = super().description
        services = (replace(one, direct=self.direct and self._can_bypass(one)) for one in before.services)
        return replace(before, services=tuple(services))

    def _can_bypass(self, service: Service) -> bool:
        """The wires wake functions, and enforce timeouts.  On ``local`` they also balance replicas, so the
        scaled service keeps them at every size; and RabbitMQ admits its guest only from localhost."""
        if service.idle or service.patience:
            return False
        return self.engine or (service.name != self.replicated and service.what != "RabbitMQ")


def bypassing(question: Question) -> Question:
    """The question for a system without those wires."""
    own = cast("OwnSystem", question.architecture)
    changed = Direct(**{**own.values, "direct": True})
    return dataclasses.replace(question, architecture=changed, options=dict(question.options))
