# Which tests run when. tools/gotest runs these lanes, and first checks that each test belongs to exactly one part.
#
#   make test     the lane test
#   .ci/run       make demo, and the lanes test and ci
#   make verify   the lanes test, ci and verify
#   make outside, make soak, make figures   the lane of that name
#
# The keys of a lane:
#   limit      what the budgets of its parts may add up to, each weighted by its share of two cores
#   job_limit  the largest budget of one part, if each part is a nightly job
#
# The keys of a part:
#   budget   how long it should take on two cores beside other parts, such as 5m. A slower part is marked in the table, but does not fail.
#   cores    its share of the machine. Parts start from the top, and run side by side as far as their shares fit.
#            Parts with 0, the default, run one at a time, on the processor time that the others leave.
#   needs    parts that must have passed first
#   env      default values of environment variables; $ROOT is the repository, and $GOARCH the machine's architecture
#   run      a command for bash -eu, in place of the following keys
#   tests    the tests that belong to the part. An entry is "folder/..." with its subfolders, "folder", "folder/name_test.go" or
#            "folder TestName". If several entries in this file match a test, the most precise one wins.
#   repeats  tests of other parts, to run again in another way, such as with the race detector or on another version
#   except   entries that are not repeated
#   tags     the entries match only files with one of these build tags; the default is [none]
#   race     true for the race detector
#   flags    for go test

- lane: test
  limit: 3m
  parts:
    - part: unit
      budget: 3m
      cores: 2
      env: {RAPID_CHECKS: "50", GOGC: "400"}
      flags: [-short, -p=6, -parallel=6]
      tests: [internal/agent, internal/api, controller, controller/policy, "..."] # the slow packages start first

- lane: ci
  limit: 19m
  parts:
    - {part: programs, budget: 1m, cores: 2, run: make test-programs}
    - {part: lint, budget: 15m, cores: 0, run: make lint}

    - part: failover-leader
      budget: 5m
      cores: 1
      needs: [programs]
      tags: [integration]
      flags: [-parallel=3]
      tests: [tests/robustness/failover/leader_test.go, tests/robustness/failover/kills_test.go]

    - part: unit-slow # tests that need only Go, but start etcd or a program, or take long to compile
      budget: 4m
      cores: 1
      env: {RAPID_CHECKS: "50", GOGC: "400"}
      flags: [-short, -p=3, -parallel=4]
      tests:
        - membership
        - election
        - cmd/internal/replica
        - cmd/internal/node
        - cmd/internal/dev
        - cmd/internal/provision
        - cmd/repliagent
        - cmd/replicore
        - cmd/replictl
        - internal/agent/datastore
        - internal/agent/health
        - internal/agent/driver/...
        - controller/notify
        - docs
        - internal/agent/tunnel
        - store/sqlite
        - internal/etcd/embedded
        - tests/...

    - part: redis-basics
      budget: 2m
      cores: 1
      needs: [programs]
      tags: [integration]
      flags: [-parallel=4]
      tests: [internal/agent/driver/redis/suite_test.go, internal/agent/driver/redis/hooks_test.go, internal/agent/driver/redis/holds_test.go]

    - part: store-mongo
      budget: 3m
      cores: 1
      tags: [integration]
      flags: [-short, -parallel=4]
      tests: [store/mongo/suite_test.go, store/mongo/copy_test.go, store/mongo/backup_test.go, tests/robustness/documents_test.go]

    - {part: outputs, budget: 2m, cores: 1, needs: [programs], tags: [integration], flags: [-parallel=4], tests: [tests/outputs]}
    - {part: compat, budget: 2m, cores: 1, run: make compat}

    - part: page-tasks
      budget: 2m
      cores: 1
      needs: [programs]
      tags: [integration]
      flags: [-parallel=2]
      tests: [tests/page/page_test.go]

    - part: race-core
      budget: 6m
      cores: 1
      race: true
      env: {RAPID_CHECKS: "50", GOGC: "400"}
      flags: [-short, -p=3, -parallel=4]
      repeats:
        - internal/agent
        - internal/agent/journal
        - internal/agent/mask
        - controller/controller_test.go
        - controller/interruption_test.go
        - controller/shared_runs_test.go
        - controller/cluster
        - controller/run
        - store

- lane: verify
  limit: 158m # of the 170 minutes of make verify; the two lanes above need about 12 with a warm build cache
  parts:
    # Clusters of JVMs. With this share, no two of these parts run at once; their servers would starve and hold elections.
    - {part: kafka, budget: 14m, cores: 1.2, needs: [programs], tags: [outside], flags: [-parallel=2], tests: [internal/agent/driver/kafka]}
    - {part: opensearch, budget: 12m, cores: 1.2, needs: [programs], tags: [outside], flags: [-parallel=2], tests: [internal/agent/driver/opensearch]}
    - {part: elasticsearch, budget: 14m, cores: 1.2, needs: [programs], tags: [outside], flags: [-parallel=2], tests: [internal/agent/driver/opensearch/elastic_test.go]}
    - {part: readings, budget: 8m, cores: 1.2, needs: [programs], tags: [outside], tests: [internal/agent/health]} # Cassandra, RabbitMQ, ZooKeeper

    - {part: demo, budget: 1m, cores: 0.8, run: make demo}
    - {part: lab-files, budget: 3m, cores: 0.8, run: make lab-files}
    - {part: releases, budget: 1m, cores: 0.8, run: tools/test-deps releases}

    # Booted machines.
    - {part: apt-dnf, budget: 21m, cores: 0.8, needs: [programs], tags: [integration, outside], tests: [tests/robustness/apt, internal/agent/installer/dnf/edited_test.go]}
    - {part: systemd, budget: 14m, cores: 0.8, tags: [outside], tests: [tests/systemd]}
    - {part: survival, budget: 16m, cores: 0.8, needs: [programs], tags: [outside], flags: [-parallel=4], tests: [tests/robustness/survival]}
    - {part: containers, budget: 12m, cores: 0.8, needs: [programs], tags: [outside], flags: [-parallel=4], tests: [tests/robustness/containers]}
    - {part: neighbours, budget: 9m, cores: 0.8, needs: [programs, releases], tags: [outside], flags: [-parallel=3], tests: [tests/robustness/neighbours]}
    - {part: plain-machines, budget: 9m, cores: 0.8, needs: [programs], tags: [outside], flags: [-parallel=2], tests: [tests/robustness/neighbours/hand_over_test.go]}
    - {part: packages, budget: 8m, cores: 0.8, needs: [lab-files], tags: [outside], tests: [tests/packages]}
    - part: lab-faults
      budget: 10m
      cores: 0.8
      needs: [lab-files]
      tags: [lab]
      env: &lab {PACKAGES: $ROOT/.cache/lab/dist, PROGRAMS: $ROOT/.cache/packages/$GOARCH, TOOLS: $ROOT/.cache/lab}
      tests: [tests/robustness/lab]
    - {part: lab-quickstart, budget: 4m, cores: 0.8, needs: [lab-files], tags: [lab], env: *lab, tests: [tests/robustness/quickstart]}
    - {part: lab-three, budget: 5m, cores: 0.8, needs: [lab-files], tags: [lab], env: *lab, tests: [tests/robustness/quickstart/three_test.go]}
    - {part: lab-store, budget: 10m, cores: 0.8, needs: [lab-files], tags: [lab], env: *lab, tests: [tests/robustness/quickstart/store_test.go]}
    - {part: lab-shared, budget: 9m, cores: 0.8, needs: [lab-files], tags: [lab], env: *lab, tests: [tests/robustness/quickstart/shared_test.go]}
    - {part: lab-patching, budget: 8m, cores: 0.8, needs: [lab-files], tags: [lab], env: *lab, tests: [tests/robustness/patching]}

    # Whole installations.
    - {part: chaos, budget: 9m, cores: 0.8, needs: [programs], tags: [integration, outside], tests: [tests/robustness]}
    - {part: failover-rest, budget: 7m, cores: 0.8, needs: [programs], tags: [integration, outside], flags: [-parallel=4], tests: [tests/robustness/failover]}
    - {part: store-faults, budget: 3m, cores: 0.8, tags: [integration], flags: [-parallel=4], tests: [store/mongo, tests/testenv]}
    - {part: upgrade, budget: 2m, cores: 0.8, needs: [programs, releases], tags: [outside], tests: [tests/robustness/upgrade]}
    - {part: page-screens, budget: 9m, cores: 0.8, needs: [programs], tags: [integration], flags: [-parallel=3], tests: [tests/page, tests/page TestAxeFindsNothing]}
    - {part: examples, budget: 16m, cores: 0.8, needs: [programs], tags: [integration, outside], flags: [-p=1], tests: [examples/..., docs]}
    - {part: recipes, budget: 8m, cores: 0.8, needs: [programs], tags: [outside], tests: [tests/recipes]}

    - part: operations
      budget: 7m
      cores: 0.8
      needs: [programs]
      tags: [integration]
      flags: [-p=1, -parallel=4]
      tests: [tests/robustness/identity, tests/robustness/operations, tests/robustness/commands, tests/robustness/secrets]

    - part: integrations
      budget: 8m
      cores: 0.8
      needs: [programs]
      tags: [integration, outside]
      flags: [-p=1]
      tests: [tests/clients, controller, controller/notify, cmd/internal/replica, cmd/repliagent, internal/etcd/embedded]

    - {part: bench-tests, budget: 2m, cores: 0.8, needs: [programs], tags: [none, integration], tests: [cmd/replibench, internal/api TestFiveThousandClustersAreListedAndSelected]}
    - {part: bench, budget: 1m, cores: 0.8, run: make bench NODES=1000}

    - part: race-rest
      budget: 16m
      cores: 0.8
      race: true
      env: {RAPID_CHECKS: "50", GOGC: "400"}
      flags: [-short, -p=3, -parallel=4]
      except: &long
        - controller TestAHeldNodeCountsAsDownUntilItIsReleasedAndHealthy
        - controller TestAHoldIsGrantedBetweenBatchesAndItsNodeIsNotRemovedFromTheRun
        - controller TestAHoldOnANodeThatWentDownBlocksTheStopOfAnOpenBatch
        - controller TestANodeThatIsDownIsGrantedUnlessItAwaitsItsFailover
        - controller TestDueTimesFollowDaylightSaving
        - controller TestNodesWithLargeArgumentsAreCommittedInParts
        - controller TestStatsCountRunsNodesAndWork
        - controller TestTheSameHolderGetsTheSameHoldAndOneInsideItNone
        - playbook FuzzExpressions
        - playbook TestExpressionsThatNeedTooMuchTimeOrMemoryFail
        - playbook TestManyProblemsInsideOneLineCostWhatTheyAreReportedFor
        - playbook TestMistakesAreReportedAndAreNotAbsentFacts
        - playbook TestNoExpressionTakesMuchMemory
        - playbook TestProblemsAreBounded
      repeats:
        - controller
        - controller/notify
        - internal/transport
        - agent/client
        - membership
        - election
        - cmd/internal/replica
        - cmd/internal/node
        - cmd/replictl
        - internal/agent/datastore
        - internal/agent/health
        - internal/agent/tunnel
        - internal/agent/driver
        - internal/api
        - api/client
        - internal/api/live
        - internal/api/auth
        - internal/api/limit
        - internal/api/stream
        - controller/internal/history
        - internal/etcd
        - store/sqlite

    # A driver's part starts more clusters while the processors have time to spare. One of the parts with 0.4 always fits beside two
    # parts with 0.8, and so uses the time in which they wait.
    - {part: redis, budget: 28m, cores: 0.4, needs: [programs], tags: [integration, outside], flags: [-parallel=12], tests: [internal/agent/driver/redis]}
    - {part: patroni, budget: 22m, cores: 0.4, needs: [programs], tags: [outside], flags: [-parallel=6], tests: [internal/agent/driver/patroni]}
    - {part: mysql, budget: 15m, cores: 0.4, needs: [programs], tags: [outside], flags: [-parallel=6], tests: [internal/agent/driver/mysql]}
    - {part: mysql-group, budget: 14m, cores: 1.2, needs: [programs], tags: [outside], flags: [-parallel=2], tests: [internal/agent/driver/mysql/group_test.go]}
    - {part: mongodb, budget: 12m, cores: 0.4, needs: [programs], tags: [outside], flags: [-parallel=5], tests: [internal/agent/driver/mongodb]}
    - {part: postgresql, budget: 12m, cores: 0.4, needs: [programs], tags: [outside], flags: [-parallel=8], tests: [internal/agent/driver/postgresql]}
    - part: plain-primaries
      budget: 24m
      cores: 0.4
      needs: [programs]
      tags: [outside]
      flags: [-parallel=6]
      tests:
        - internal/agent/driver/mysql/hand_over_clients_test.go
        - internal/agent/driver/mysql/hand_over_suite_test.go
        - internal/agent/driver/mysql/hand_over_test.go
        - internal/agent/driver/postgresql/hand_over_clients_address_test.go
        - internal/agent/driver/postgresql/hand_over_clients_test.go
        - internal/agent/driver/postgresql/hand_over_refusals_test.go
        - internal/agent/driver/postgresql/hand_over_test.go
        - internal/agent/driver/postgresql/repmgr_test.go
    - {part: etcd, budget: 12m, cores: 0.4, needs: [programs], tags: [outside], flags: [-parallel=6], tests: [internal/agent/driver/etcd]}

    # Without -short, the engine's property tests try five times as many histories.
    - {part: long, budget: 20m, cores: 0, env: {GOGC: "400"}, tests: *long, repeats: [controller/policy]}
    - {part: imports, budget: 5m, cores: 0, flags: [-count=1], tests: [internal/imports]} # make lint runs them too
    - {part: audit, budget: 20m, cores: 0, run: make audit}

# Further versions. With MATRIX=full, the tests try all versions that they know, run all trials on each, and prove every harm.
- lane: outside
  job_limit: 2h
  parts:
    - part: versions-redis
      budget: 40m
      cores: 2
      tags: [outside]
      env: &matrix {MATRIX: full}
      flags: [-parallel=6]
      tests: [internal/agent/driver/redis TestTheNewestRedisIsRestartedWithoutALoss]
      repeats: [internal/agent/driver/redis TestValkeyIsRestartedWithoutALoss, internal/agent/driver/redis/drift_outside_test.go]

    - part: versions-postgresql
      budget: 30m
      cores: 2
      tags: [outside]
      env: *matrix
      flags: [-parallel=8]
      tests: [internal/agent/driver/postgresql TestTheNewestPostgreSQLIsRestartedWithoutALoss]
      repeats: [internal/agent/driver/postgresql]

    - part: versions-mysql
      budget: 60m
      cores: 2
      tags: [outside]
      env: *matrix
      flags: [-parallel=6]
      repeats: [internal/agent/driver/mysql]

    - {part: series, budget: 20m, cores: 2, needs: [programs], tags: [outside], tests: [tests/robustness/series]}

    # Do today's servers still give the answers that the drivers' unit tests have on record?
    - part: versions-recorded
      budget: 30m
      cores: 2
      tags: [outside]
      env: *matrix
      flags: [-p=1, -parallel=4]
      tests:
        - internal/agent/driver/etcd/record_test.go
        - internal/agent/driver/kafka/record_test.go
        - internal/agent/driver/mongodb/record_test.go
        - internal/agent/driver/mysql/record_test.go
        - internal/agent/driver/patroni/record_test.go
        - internal/agent/driver/postgresql/record_test.go
        - internal/agent/driver/redis/record_test.go

    - {part: versions-patroni, budget: 40m, cores: 2, tags: [outside], env: *matrix, flags: [-parallel=6], repeats: [internal/agent/driver/patroni]}
    - {part: versions-etcd, budget: 30m, cores: 2, tags: [outside], env: *matrix, flags: [-parallel=6], repeats: [internal/agent/driver/etcd, examples/etcd]}
    - {part: versions-kafka, budget: 30m, cores: 2, tags: [outside], env: *matrix, repeats: [internal/agent/driver/kafka/kafka_test.go]}
    - {part: versions-opensearch, budget: 60m, cores: 2, tags: [outside], env: *matrix, repeats: [internal/agent/driver/opensearch]}
    - {part: versions-probes, budget: 10m, cores: 2, tags: [outside], env: *matrix, repeats: [docs]}
    - {part: versions-examples, budget: 30m, cores: 2, run: "tools/other-versions redis-server={6.2,8.8} postgresql={13,18}"}
    - {part: versions-mongodb-5.0, budget: 40m, cores: 2, env: *matrix, run: tools/other-versions mongodb=5.0}
    - {part: versions-mongodb-6.0, budget: 40m, cores: 2, env: *matrix, run: tools/other-versions mongodb=6.0}
    - {part: versions-mongodb-8.3, budget: 40m, cores: 2, env: *matrix, run: tools/other-versions mongodb=8.3}

# More seeds, more rounds and longer faults.
- lane: soak
  job_limit: 5h
  parts:
    - {part: outages, budget: 20m, cores: 2, tags: [soak], tests: [tests/robustness/failover]}
    - {part: store-copy, budget: 10m, cores: 2, tags: [soak], tests: [store/mongo]}
    - {part: harm, budget: 1h, cores: 2, tags: [soak], tests: [controller/policy]}
    - {part: histories, budget: 5h, cores: 2, run: make histories}
    - {part: fuzz, budget: 1h, cores: 2, run: make fuzz}
    - {part: long-chaos, budget: 40m, cores: 2, run: make long-chaos}
    - {part: machines, budget: 40m, cores: 2, run: make machines}
    - {part: patching-rounds, budget: 1h, cores: 2, run: make lab LAB_PARTS=patching ROUNDS=10}

    - part: whole-race
      budget: 2h
      cores: 2
      race: true
      tags: [none, integration]
      flags: [-p=2, -parallel=4]
      repeats: ["..."]
      except: [tests/..., examples/..., docs, playbook, controller/policy/...]

- lane: figures
  parts:
    - part: figures-performance
      budget: 1h
      cores: 1000 # alone on any machine
      tags: [soak]
      flags: [-p=1]
      tests: [cmd/replibench, internal/agent/driver/redis]

    - {part: figures-waits, budget: 10m, cores: 1000, tags: [soak], tests: [tests/page]}

    - part: figures-drivers
      budget: 2h
      cores: 1000
      tags: [outside]
      env: *matrix
      flags: [-p=1, -parallel=1, -run=IsRestartedWithoutALoss|BehindPgBouncer|FiguresOfAHandOver]
      tests: [internal/agent/driver/mysql/hand_over_figures_test.go, internal/agent/driver/postgresql/hand_over_figures_test.go]
      repeats: [internal/agent/driver/..., tests/systemd]

# These tests write files of the repository, and check nothing that other tests do not.
- lane: generators
  parts:
    - {part: shots, budget: 10m, cores: 2, tags: [integration], env: {SHOTS: $ROOT/docs/images}, tests: [tests/page/shots_test.go]}
    - {part: released-data, budget: 10m, cores: 2, tags: [outside], tests: [tests/robustness/upgrade/written_test.go]}
