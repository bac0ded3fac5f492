"""Where released modules and names are now.  Every move or renaming adds a row.

A row is ``old -> new``, relative to ``polyarch``: ``a.b`` is a module, ``a.b:name`` a name in it.  ``old ->
gone: what replaces it`` is for a thing that no longer exists.  Rows may be chained.
"""

TABLE = """
runtimes.base:Caused -> core.control
runtimes.base:Use -> core.control
runtimes.base:Traffic -> core.control
runtimes.base:Control -> core.control
runtimes.base:Experimenter -> core.control
runtimes.base:ImportPath -> runtimes.loading
runtimes.base:file_of -> runtimes.loading
runtimes.base:Enough -> runtimes.loading
runtimes.base:only_loading -> runtimes.loading
runtimes.base:runs_are_asked_for -> runtimes.loading
runtimes.base:load_file -> runtimes.loading
experiment.request:BadUse -> experiment.errors
own_systems.ledger -> components.ledger
own_systems.records:Exchange -> components.ledger
own_systems.modelled:Span -> experiment.profile
own_systems.modelled:Learned -> experiment.profile
own_systems.modelled:Modelled -> own_systems.system
own_systems.modelled:modelled -> own_systems.system
experiment.result -> experiment.results.base
experiment.record -> experiment.results.run
experiment.targets -> experiment.results.targets
experiment.utilisation -> experiment.results.utilisation
experiment.profile -> experiment.results.profile
experiment.files -> experiment.results.files
experiment.load -> experiment.load.generator
experiment.churn -> experiment.load.churn
experiment.sides -> experiment.load.partition_clients
experiment.recording -> experiment.recording.format
experiment.recorder -> experiment.recording.sim
experiment.live_recorder -> experiment.recording.live
experiment.steering -> experiment.recording.steering
experiment.question -> experiment.trial.spec
experiment.run -> experiment.trial.trial
experiment.outcome -> experiment.trial.aggregate
experiment.forks -> experiment.workers.pool
experiment.ray_workers -> experiment.workers.ray
experiment.background -> experiment.workers.background
experiment.schedule -> experiment.check.schedule
experiment.random_faults -> experiment.check.nemesis
experiment.performance -> experiment.check.execute
experiment.shrink -> experiment.check.shrink
experiment.explore -> experiment.check.search
experiment.verify -> experiment.check.history
experiment.questions -> experiment.studies.plans
experiment.compare -> experiment.studies.compare
experiment.sweep -> experiment.studies.sweep
experiment.scale -> experiment.studies.scale
experiment.saturation -> experiment.studies.saturation
experiment.outage -> experiment.studies.outage
experiment.pace -> experiment.studies.timing
experiment.placing -> experiment.studies.placement
experiment.transparency -> experiment.studies.transparency
experiment.calibration -> experiment.studies.calibration
experiment.request -> experiment.settings.resolve
experiment.own_file -> experiment.prescan
experiment.diagnosis -> diagnosis.diagnose
experiment.own_costs -> diagnosis.calibrate
own_systems.costs -> diagnosis.costs
own_systems.consequences -> diagnosis.consequences
experiment.export -> deploy.plan
experiment.manifests -> deploy.architectures
experiment.own_manifests -> deploy.services
"""
