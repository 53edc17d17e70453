// The operator commands for sharded stores, served by the CLI and the HTTP API.
import { suggestingName } from '../../core/block/unknown-name.ts'
import { z } from 'zod'
import { textLines } from '../../core/base/text-lines.ts'
import { byteCount } from '../../core/contracts/byte-size.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import {
  conflictPolicies,
  divisions,
  orderedReplications,
  partitionPolicies,
  replications,
} from '../../core/contracts/shards.ts'
import {
  type Describes,
  type OperationContext,
  operationsOn,
  operationsWithin,
} from '../../core/block/operation.ts'
import { optional, text, whole, wholeFrom } from '../../core/block/operation-fields.ts'
import { explainQuorum, type QuorumExplanation } from './explain-quorum.ts'
import { describeStores } from './operating/describe-stores.ts'
import { formatSettings, formatStore, formatStores } from './operating/format-shards.ts'
import { shardSettings, shardsStatus } from './operating/shard-answers.ts'
import { ShardService } from './shard-service.ts'
import { withClosing } from '../../core/base/ending-with.ts'

export const about = 'create and inspect sharded stores; split, merge and move their shards'

const oneOf = <const Values extends readonly string[]>(values: Values, about: string) =>
  optional.enum(values, `${about}: ${values.join(', ')}`)

const name = text(40).describe('name of the sharded store')
const shard = wholeFrom(1).describe('the id of a shard')
const replicaCount = (about: string) => wholeFrom(1).optional().describe(about)
const tuning = {
  onPartition: oneOf(partitionPolicies, 'what an isolated replica serves during a network partition'),
  splitCallsPerSecond: wholeFrom(0)
    .optional()
    .describe('split a shard above this many calls per second; 0 disables it'),
  splitSize: optional.quantity('split a shard above this size, such as 256MiB; 0 disables it'),
  leaderRegion: z
    .string()
    .max(64)
    .optional()
    .describe(
      "region to place shard leaders in; 'writers' picks the region that writes most, and '' spreads leaders over all regions",
    ),
}
const newShard = z.object({ shard: whole.describe('the id of the new shard') })
const begun = z.object({
  begun: z.literal(true).describe('the change was accepted, and continues in the background'),
})

const hasBegun = () => ({ begun: true }) as const

function tuningOf<Given extends { readonly splitSize: string | undefined }>({ splitSize, ...given }: Given) {
  if (splitSize === undefined) return given
  return { ...given, splitBytes: splitSize === '0' ? 0 : byteCount('splitSize', splitSize) }
}

/** Runs `work` with its own service, since a node serves many callers, each with its own permissions. */
async function withService<T>(
  { store, world }: OperationContext,
  work: (shards: ShardService) => Promise<T>,
) {
  return await withClosing(new ShardService({ store, world }), work)
}

const inProgress = (what: string, store: string): string =>
  textLines([what, `to wait until that is done: althing shards wait ${store}`])

const { read, change } = operationsWithin(withService)
/** For changes to an existing store. If there is none of that name, the error suggests the nearest. */
const onStore = operationsWithin<ShardService>((context, work, { input }) =>
  withService(context, (shards) =>
    work(shards).catch(suggestingName(String(input['name']), () => shards.list())),
  ),
)
const withoutStore = operationsOn(() => undefined)

export const operations = {
  list: read({
    summary: 'show each sharded store with its size and load',
    answer: z.array(shardsStatus),
    run: (shards, _, call) => describeStores(shards, call),
    show: formatStores,
  }),
  show: read({
    http: 'GET /shards/{name}',
    summary: "show a store's shards, with their key ranges and the location and status of their replicas",
    input: { name },
    answer: shardsStatus,
    run: (shards, { name }, call) => shards.describe(name, call),
    show: (status, _, nowMs) => formatStore(status, nowMs),
  }),
  create: change({
    http: 'PUT /shards/{name}',
    summary: 'create a sharded store; clients open it as althing://HOST:PORT?shards=NAME',
    input: {
      name,
      by: oneOf(divisions, 'partitioning scheme'),
      count: wholeFrom(1).optional().describe('initial number of shards (default: 4)'),
      boundary: z
        .array(text(4_096))
        .optional()
        .describe('for range partitioning, the keys at which the shards are split'),
      replication: oneOf(replications, 'replication mode'),
      replicas: replicaCount('number of replicas of each shard'),
      minInSync: replicaCount(
        'with primary-backup or chain replication, refuse writes if fewer replicas than this are in sync',
      ),
      r: replicaCount('for quorum replication, the number of replicas that a read waits for'),
      w: replicaCount('for quorum replication, the number of replicas that a write waits for'),
      conflicts: oneOf(conflictPolicies, 'for quorum and multi-primary, how to resolve concurrent writes'),
      ...tuning,
    },
    bytesMax: 256 * 1_024,
    answer: z.object({
      isNew: z.boolean().describe('false if the store already existed with these settings'),
    }),
    run: async (shards, { boundary, ...given }, call) => ({
      isNew: await shards.create({ ...tuningOf(given), boundaries: boundary }, call),
    }),
    show: ({ isNew }, { name }) =>
      textLines([isNew ? `created sharded store ${name}` : `sharded store ${name} exists already`]),
  }),
  configure: onStore.change({
    summary: "change a store's network partition policy, split thresholds or leader region",
    input: { name, ...tuning },
    answer: shardSettings,
    run: async (shards, { name, ...given }, call) => {
      await shards.configure(name, tuningOf(given), call)
      return (await shards.describe(name, call)).settings
    },
    show: formatSettings,
  }),
  split: onStore.change({
    summary: 'split a shard in two',
    input: {
      name,
      shard,
      at: optional.text(4_096, 'for range partitioning, the first key of the new shard'),
      replication: oneOf(orderedReplications, 'replication mode of the new shard'),
    },
    answer: newShard,
    run: async (shards, { name, shard, ...choice }, call) => ({
      shard: await shards.split(name, shard, { ...call, ...choice }),
    }),
    show: (created, { name, shard }) =>
      inProgress(`the new shard ${created.shard} takes keys of shard ${shard}`, name),
  }),
  merge: onStore.change({
    summary: 'merge a shard into another',
    input: { name, shard, into: shard.describe('the shard that receives the keys') },
    answer: begun,
    run: (shards, { name, shard, into }, call) => shards.merge(name, shard, into, call).then(hasBegun),
    show: (_, { name, shard, into }) => inProgress(`shard ${into} takes all keys of shard ${shard}`, name),
  }),
  grow: onStore.change({
    summary: 'add a shard to a consistent-hash store, taking some keys from each existing shard',
    input: { name },
    answer: newShard,
    run: async (shards, { name }, call) => ({ shard: await shards.grow(name, call) }),
    show: ({ shard }, { name }) => inProgress(`the new shard ${shard} takes keys of all others`, name),
  }),
  assign: onStore.change({
    summary: 'assign a directory to a shard, in a store partitioned by directory',
    input: {
      name,
      directory: text(4_096).describe(
        'the directory to assign: the first path segment of its keys, such as acme for acme/users/1',
      ),
      shard,
    },
    answer: begun,
    run: (shards, { name, directory, shard }, call) =>
      shards.assign(name, directory, shard, call).then(hasBegun),
    show: (_, { name, directory, shard }) =>
      inProgress(`shard ${shard} takes the keys of ${directory}`, name),
  }),
  move: onStore.change({
    summary: 'move the replicas of a shard to other nodes',
    input: {
      name,
      shard,
      nodes: text(256)
        .regex(/^\d+(,\d+)*$/, 'ids of nodes, such as 4,5,6')
        .describe('target node ids, such as 4,5,6; the first is the preferred leader'),
    },
    answer: begun,
    run: (shards, { name, shard, nodes }, call) =>
      shards.move(name, shard, nodes.split(',').map(Number), call).then(hasBegun),
    show: (_, { name, shard, nodes }) => inProgress(`shard ${shard} moves to nodes ${nodes}`, name),
  }),
  wait: read({
    summary: "wait for a store's key transfers and replica moves to finish",
    input: {
      name,
      timeout: text(32).default('5m').describe('stop waiting after this time; the work continues'),
    },
    answer: shardsStatus,
    run: (shards, { name, timeout }, { signal }) =>
      shards.wait(name, { signal, timeoutMs: durationArgument('timeout', timeout, 1) }),
    show: (status, _, nowMs) => formatStore(status, nowMs),
  }),
  remove: onStore.change({
    http: 'DELETE /shards/{name}',
    summary: 'delete a sharded store with all its keys',
    input: { name },
    answer: z.object({ removed: z.boolean() }),
    run: async (shards, { name }, call) => {
      await shards.remove(name, call)
      return { removed: true }
    },
    show: (_, { name }) => textLines([`removed sharded store ${name}`]),
  }),
  explain: withoutStore.read({
    // The path is not under /shards, where it would hide a store of that name.
    http: 'GET /quorum',
    summary: 'explain the guarantees of N replicas with read quorum R and write quorum W',
    input: {
      n: wholeFrom(1).describe('replicas'),
      r: wholeFrom(1).describe('number of replicas that a read waits for'),
      w: wholeFrom(1).describe('number of replicas that a write waits for'),
      onPartition: tuning.onPartition,
    },
    answer: z.object({
      readsSeeWrites: z.boolean().describe('every read returns the last acknowledged write, or a later one'),
      readsSurvive: whole.describe('how many replicas can be down while reads still succeed'),
      writesSurvive: whole,
      lostDisksSurvived: whole.describe('how many disks can be lost without losing an acknowledged write'),
      text: z.string(),
    }) satisfies Describes<QuorumExplanation>,
    run: async (_, quorum) => explainQuorum(quorum),
    show: ({ text }) => textLines(text.split(/(?<=\.) /)),
  }),
}
