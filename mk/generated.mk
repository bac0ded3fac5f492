# Files that are generated, and kept in the repository.

reference: $(INSTALLED) ## Write docs/reference/commands.md and docs/reference/api.md again
	$(BIN)/python docs/reference.py
	$(BIN)/python docs/api.py

figures: $(INSTALLED) ## Write the manual's figures from the records in docs/figures
	$(BIN)/python docs/figures.py

answers: $(INSTALLED) ## Measure the answers that docs/answers lacks
	$(BIN)/python docs/answers.py

pictures: $(INSTALLED_BROWSER) ## Take the pictures in docs/ again; needs Chromium
	$(BIN)/python docs/pictures.py

web: ## Build the script of polyarch view; needs Node.js
	cd web && npm ci --ignore-scripts --no-audit --no-fund && node build.js

SURVEY := src/polyarch/catalogue/architectures/mobility/mobile_code/survey
programs: ## Build the WebAssembly that can move; needs binaryen's wasm-opt
	wasm-opt $(SURVEY).wat -O2 --asyncify --pass-arg=asyncify-imports@host.move -S -o $(SURVEY).moving.wat

# Each lock holds one layer; the upper ones are resolved under the pins of the first.
COMPILE := $(UV) pip compile --quiet --universal --python-version 3.14 --generate-hashes --no-annotate \
	--no-header --no-emit-index-url --no-emit-find-links --upgrade
lock: ## Resolve and upgrade the dependencies; needs uv
	$(COMPILE) --group programs --output-file requirements/systems.lock
	$(COMPILE) pyproject.toml --group build --output-file requirements/base.lock
	$(COMPILE) --group dev --constraint requirements/base.lock --output-file requirements/dev.lock
	$(COMPILE) --group docs --constraint requirements/base.lock --constraint requirements/dev.lock \
		--output-file requirements/docs.lock
	$(COMPILE) --group bench --constraint requirements/base.lock --output-file requirements/bench.lock
	$(COMPILE) --group fast --constraint requirements/base.lock --output-file requirements/fast.lock
	$(COMPILE) --group installers --output-file requirements/installers.lock
	$(COMPILE) --group zig --output-file requirements/zig.lock
	$(COMPILE) --group cluster --constraint requirements/base.lock --constraint requirements/dev.lock \
		--output-file requirements/cluster.lock
	$(COMPILE) --group browser --constraint requirements/base.lock --constraint requirements/dev.lock \
		--output-file requirements/browser.lock

.PHONY: reference figures answers pictures web programs lock
