import { fileURLToPath } from 'node:url'
import { defineConfig } from 'vitest/config'

const fromRoot = (path: string) => fileURLToPath(new URL(path, import.meta.url))

/** The package's own name leads to the sources, so that code which uses only its exports is tested without a build. */
const alias = [
  { find: /^althing$/, replacement: fromRoot('./src/index.ts') },
  { find: /^althing\/([a-z/-]+)$/, replacement: fromRoot('./src/$1/index.ts') },
  { find: /^fast-check$/, replacement: fromRoot('./test/seeded-fast-check.ts') },
]

const shared = {
  environment: 'node',
  pool: 'forks',
  setupFiles: 'test/fail-on-leaks.ts',
  // For what would never end. How long a test takes is up to the machine, and what else it does.
  testTimeout: 1_200_000,
  hookTimeout: 1_200_000,
  expect: { poll: { timeout: 300_000 } },
} as const

const unitFiles = {
  include: [
    'src/**/*.test.ts',
    'apps/**/*.test.ts',
    'bench/**/*.test.ts',
    'console/**/*.test.ts',
    'docs/examples/**/*.test.ts',
    'scripts/**/*.test.ts',
    'test/*.test.ts',
    'test/promises/*.test.ts',
    'test/architecture/**/*.test.ts',
    'test/compatibility/*.test.ts',
    'test/soak/**/*.test.ts',
  ],
  exclude: ['node_modules/**', 'dist/**', '**/*.processes.test.ts'],
}

/** Seeds and random cases by the thousand, in virtual time. No result depends on how fast they run. */
const seeds = [
  'src/**/*-faults.test.ts',
  'src/engines/nats/nats-store.test.ts',
  'src/protocols/**/*.test.ts',
  'src/testing/conformance/*.test.ts',
  'src/testing/swim-simulation/*.test.ts',
]

/** Those, and others that need much time and nothing of the runtime. */
const heavy = [...seeds, '**/*-faults.test.ts', 'test/architecture/**/*.test.ts', 'test/fuzz.test.ts']

/** Left out of the quick run too: they test the tools of this project, or take many seconds. */
const slow = [
  '{bench,scripts}/**',
  'docs/examples/**',
  'src/testing/**',
  'src/shards/{convergent/**,sharded-store.test.ts}',
  'src/files/naive-twin.test.ts',
  'src/files/buckets/**',
  'src/actors/actor-calls.test.ts',
  'src/node/s3/s3-endpoint.test.ts',
  'src/cli/simulator/**',
  'src/{cli,node/http}/files/**',
  'src/node/observe/**',
  'src/node/shutdown/**',
  'src/frameworks/{locks,nest}/**',
  'src/node/zookeeper-source/zookeeper-migration.test.ts',
  'src/node/gateway-server.test.ts',
  'src/node/front-doors/**',
  'src/node/http/{access/http-access,coordination/config-routes,discovery/services,http-server}.test.ts',
  'src/node/diagnosis/simulated-cluster.test.ts',
  'src/cli/typed-input.test.ts',
  'src/compute/map-reduce/map-reduce.test.ts',
  'src/coordination/cron/cron-zones.test.ts',
  'src/engines/cluster/{access,cluster-protocol,operating/store-bounds}.test.ts',
  'src/engines/local/store-scale.test.ts',
  'src/messaging/{queues/dispatch-plan,types/message-type}.test.ts',
  'src/models/store/differential.test.ts',
  'src/traffic/{gateway-requests,sessions/sessions}.test.ts',
  'apps/agora/src/{link,load-run,page,post-analysis,through-the-gateway}.test.ts',
  'console/src/views/lab/**',
  'src/node/http/{request-body,wrong-requests}.test.ts',
  '**/{backup-blocks,backup-shards,blob-mover,near-blocks,shard-operations,profile-edits,stored-files}.test.ts',
  'src/replication/{wal,storage}/**',
  'src/engines/{cluster/blobs,cluster/groups,cluster/membership,etcd,nats}/**',
  'src/world/http-proxy/**',
  'test/{compatibility,soak}/**',
  'test/{architecture,undefined-options}.test.ts',
]

/** These use sockets, files, threads, processes or Intl. The others run in the simulator, which is the same on every version of Node.js. */
const ofRuntime = [
  'src/{base,bullmq,cli,client,compute,contracts,frameworks,node,observe,store,world}/**/*.test.ts',
  'src/{coordination/cron,engines/local,streams/state,traffic}/**/*.test.ts',
  'test/{block-conventions,documented-examples,readme}.test.ts',
  'test/compatibility/{embedded,program,topics}.test.ts',
]

export default defineConfig({
  test: {
    projects: [
      {
        resolve: { alias },
        test: {
          ...shared,
          name: 'unit',
          ...unitFiles,
        },
      },
      {
        resolve: { alias },
        test: { ...shared, name: 'unit-seeds', ...unitFiles, include: seeds },
      },
      {
        resolve: { alias },
        test: { ...shared, name: 'unit-rest', ...unitFiles, exclude: [...unitFiles.exclude, ...seeds] },
      },
      {
        resolve: { alias },
        test: {
          ...shared,
          name: 'unit-light',
          ...unitFiles,
          exclude: [...unitFiles.exclude, ...heavy, ...slow],
        },
      },
      {
        resolve: { alias },
        test: {
          ...shared,
          name: 'unit-runtime',
          include: ofRuntime,
          exclude: [...unitFiles.exclude, ...heavy],
        },
      },
      {
        resolve: { alias },
        test: {
          ...shared,
          name: 'conformance',
          maxConcurrency: 12,
          include: ['test/conformance/**/*.test.ts'],
        },
      },
      {
        resolve: { alias },
        test: {
          ...shared,
          // Nearly all of their time is waiting: for leases to end, for links to be mended.
          name: 'recipes',
          include: ['test/recipes/*.test.ts'],
          maxConcurrency: 16,
        },
      },
      {
        resolve: { alias },
        test: { ...shared, name: 'simulation', include: ['test/simulation/**/*.test.ts'] },
      },
      {
        // Real processes, run from `dist`.
        test: {
          ...shared,
          name: 'processes',
          include: [
            'test/processes/**/*.test.ts',
            'test/compatibility/*.processes.test.ts',
            'bench/**/*.processes.test.ts',
          ],
        },
      },
      {
        // Packs, installs and starts the package as its users do.
        test: {
          ...shared,
          name: 'installed',
          globalSetup: 'test/installed/pack-once.ts',
          include: ['test/installed/*.test.ts'],
        },
      },
      {
        test: { ...shared, name: 'browser', include: ['test/browser/**/*.test.ts'] },
      },
    ],
  },
})
