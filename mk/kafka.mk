# make kafka-test: Apache's broker with real clients, and a shop in Java and in Go with four bugs.
# It needs Java 25, Maven and Go, and gets Kafka from Maven Central.  make kafka-quick needs no Spring Boot.
BUILT := .venv-kafka
MAVEN := mvn --batch-mode --quiet
ON_KAFKA := KAFKA_HOME="$(CURDIR)/$(BUILT)/kafka" $(BIN)/python -m pytest -m kafka --durations 20 $(UNLIMITED)
needs = @command -v $(1) >/dev/null || { echo "polyarch: install $(2) first" >&2; exit 1; }

.PHONY: kafka-test kafka-quick
kafka-test: ## Kafka, Java and Go: four bugs and their twins
kafka-test: $(INSTALLED_DEV) $(INSTALLED_PROGRAMS) $(addprefix $(BUILT)/,kafka/.installed client shop shop.jar)
	$(ON_KAFKA) tests/kafka

kafka-quick: $(INSTALLED_DEV) $(addprefix $(BUILT)/,kafka/.installed shop)
	$(ON_KAFKA) tests/kafka/test_kafka_shops.py::test_one_call_shows_a_commit_without_its_event

$(BUILT)/kafka/.installed: tests/kafka/broker/pom.xml
	$(call needs,mvn,Java 25 and Maven)
	rm -rf $(@D)
	$(MAVEN) --file $< org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies \
		-DoutputDirectory="$(CURDIR)/$(@D)/libs"
	@touch $@

$(BUILT)/shop: $(wildcard tests/kafka/shop/go/*.go tests/kafka/shop/go/go.*)
$(BUILT)/client: $(wildcard tests/kafka/clients/*.go tests/kafka/clients/go.*)
$(BUILT)/shop $(BUILT)/client:
	$(call needs,go,Go 1.27 or newer)
	CGO_ENABLED=0 go build -C $(dir $(firstword $^)) -trimpath -o "$(CURDIR)/$@" .

$(BUILT)/shop.jar: $(shell find tests/kafka/shop/java -type f 2>/dev/null)
	$(call needs,mvn,Java 25 and Maven)
	rm -rf $(BUILT)/java && mkdir -p $(BUILT) && cp -r tests/kafka/shop/java $(BUILT)/java
	$(MAVEN) --file $(BUILT)/java/pom.xml -Dmaven.test.skip package
	cp $(BUILT)/java/target/shop.jar $@

.PHONY: kafka-docker
kafka-docker: ## The Go shop with Kafka on a private engine; needs root
kafka-docker: $(INSTALLED_DEV) $(INSTALLED_PROGRAMS) $(addprefix $(BUILT)/,kafka/.installed shop) .venv-engine/.installed-docker
	$(ON_ENGINE) sh -c 'python tests/kafka/shop_images.py && \
		python -m pytest -m kafka $(UNLIMITED) tests/kafka/test_kafka_shops.py -k "one_call or from_a_test"'
