// The operator's view of topics. Each operation becomes a CLI command and an HTTP route.
import { z } from 'zod'
import { textLines } from '../../core/base/text-lines.ts'
import { logLimits, type TopicSettings } from '../../core/contracts/log.ts'
import { type Describes, operationsWithin } from '../../core/block/operation.ts'
import { namedObject, optional, text, whole, wholeFrom } from '../../core/block/operation-fields.ts'
import {
  formatMessages,
  formatMoves,
  formatSettings,
  formatTopic,
  formatTopics,
} from './operating/format-topics.ts'
import { counted } from '../../core/base/counted.ts'
import { formatTable } from '../../core/base/format-table.ts'
import { letterOf } from './dead-letters.ts'
import { TopicOperator } from './operating/topic-operator.ts'
import { positionForm } from './operating/typed-position.ts'

export const about = 'inspect topics and consumer groups; publish, trim and reset offsets'

const unreadSinceMs = optional.number('when the oldest unread message was published')
const retention = { retentionMs: whole.optional(), retentionBytes: whole.optional() }

export const partitionReport = z.object({
  partition: whole,
  problem: optional.string('why the partition is unavailable'),
  leader: z.string().optional(),
  bytes: whole.optional(),
  start: optional.whole('the lowest offset that can be read'),
  end: optional.whole('the offset after the last message'),
  heldUp: z
    .object({ producer: z.string(), program: z.string().optional(), offset: whole, sinceMs: z.number() })
    .optional()
    .describe('a transaction that has blocked readers for five seconds or more'),
})

export const groupReport = z.object({
  name: z.string(),
  members: z.array(z.object({ id: z.string(), program: z.string(), partitions: z.array(whole) })),
  lag: whole,
  unreadSinceMs,
  partitions: z.array(
    z.object({
      partition: whole,
      owner: optional.string('the id of the member that the partition is assigned to'),
      offset: optional.whole('the offset at which the group resumes'),
      lag: optional.whole('lag in offsets; absent while the partition is unavailable'),
      unreadSinceMs,
      missed: optional.whole('offsets that were deleted before the group read them'),
    }),
  ),
})

export const topicReport = namedObject('Topic', {
  name: z.string(),
  ...retention,
  compact: z.boolean(),
  messages: whole.describe(
    'number of messages, counted in offsets, so it includes gaps from compaction and aborted transactions',
  ),
  bytes: whole.optional(),
  lag: optional.whole('lag of the consumer group that is furthest behind'),
  unreadSinceMs,
  partitions: z.array(partitionReport),
  groups: z.array(groupReport),
  problem: optional.string("why the topic's consumer groups could not be listed"),
})

const topicSettings = z.object({
  name: z.string(),
  partitions: whole,
  ...retention,
  compact: z.boolean().optional(),
}) satisfies Describes<TopicSettings>

export const messagePage = z.object({
  messages: z.array(
    z.object({
      partition: whole,
      offset: whole,
      timeMs: z.number(),
      key: z.string().optional(),
      keyBase64: optional.string('the key in base64, if it is not UTF-8'),
      value: z.string().optional(),
      valueBase64: optional.string('the value in base64, if it is not UTF-8'),
      valueBytes: optional.whole('full size of the value in bytes; absent for a tombstone'),
      headers: z.record(z.string(), z.string()).optional(),
      isCut: optional.boolean('whether the key, value or headers were truncated to `bytes`'),
    }),
  ),
  next: optional.whole('offset of the next page, when reading one partition'),
})

const moves = z.object({
  partitions: z.array(z.object({ partition: whole, from: whole.optional(), to: whole })),
})
const removed = z.object({ removed: z.boolean() })

const name = text(200).describe('name of the topic')
const group = text(256).describe('the consumer group')
const partition = wholeFrom(0).optional().describe('restrict the operation to this partition')
const position = text(64).describe(positionForm)
const dryRun = optional.boolean('change nothing, and show what would change')
const limits = {
  retentionTime: optional.quantity('delete messages older than this, such as 7d, or none for no limit'),
  retentionSize: optional.quantity('maximum size of each partition, such as 1GiB, or none for no limit'),
}

/** The topics' log is open only for the duration of each call. */
const { read, change } = operationsWithin<TopicOperator>((context, work, { call }) =>
  TopicOperator.serve(context, call, work),
)

const deadLetterOperation = (action: 'replay' | 'drop', done: string, summary: string) =>
  change({
    http: `POST /topics/{name}/groups/{group}/dead-letters/${action}`,
    summary,
    input: { name, group, id: optional.text(32, 'only this dead letter, such as 2-17') },
    answer: z.object({ ids: z.array(z.string()) }),
    run: async (topics, { name, group, id }, call) => ({
      ids: await (await topics.deadLetters(name, group)).resolveAll(action, id, call),
    }),
    show: ({ ids }) => textLines([`${done} ${counted(ids.length, 'dead letter')}`]),
  })

export const operations = {
  list: read({
    summary: 'show each topic: its size, its lag, and the age of its oldest unread message',
    answer: z.array(topicReport),
    run: (topics) => topics.list(),
    show: (found, _, nowMs) => formatTopics(found, nowMs),
  }),
  show: read({
    http: 'GET /topics/{name}',
    summary: 'show the partitions of a topic, and its consumer groups with their members and lag',
    input: { name },
    answer: topicReport,
    run: (topics, { name }) => topics.show(name),
    show: (found, _, nowMs) => formatTopic(found, nowMs),
  }),
  messages: read({
    summary: 'show messages without consuming them; by default the newest',
    input: {
      name,
      from: position.default('end').describe(`${positionForm}; end shows the newest`),
      partition,
      limit: wholeFrom(1, 1_000).default(20).describe('maximum number of messages to show'),
      bytes: wholeFrom(1, logLimits.maxBatchBytes)
        .default(4_096)
        .describe('maximum bytes to show of each value'),
    },
    answer: messagePage,
    run: (topics, search) => topics.messages(search),
    show: formatMessages,
  }),
  create: change({
    http: 'PUT /topics/{name}',
    summary: 'create a topic',
    input: {
      name,
      partitions: wholeFrom(1, logLimits.maxPartitions)
        .default(1)
        .describe('number of partitions; it cannot be changed later'),
      ...limits,
      compact: optional.boolean('keep only the newest message of each key'),
    },
    answer: z.object({
      isNew: z.boolean().describe('false if the topic already existed with these settings'),
    }),
    run: async (topics, settings) => ({ isNew: await topics.create(settings) }),
    show: ({ isNew }, { name }) =>
      textLines([isNew ? `created topic ${name}` : `topic ${name} exists already`]),
  }),
  configure: change({
    summary: "change a topic's retention or compaction; omitted settings are unchanged",
    input: {
      name,
      ...limits,
      compaction: optional.enum(['on', 'off'], 'whether to keep only the newest message of each key'),
    },
    answer: topicSettings,
    run: (topics, { compaction, ...settings }) =>
      topics.configure({ ...settings, compact: compaction && compaction === 'on' }),
    show: formatSettings,
  }),
  publish: change({
    http: 'POST /topics/{name}/messages',
    summary: 'publish a message to a topic that exists',
    input: {
      name,
      data: z.string().describe('the message, as JSON unless you set another encoding'),
      encoding: z
        .enum(['json', 'text', 'base64'])
        .default('json')
        .describe('encoding of the data: json, text or base64'),
      key: optional.text(4_096, 'message key; messages with the same key go to the same partition'),
      header: z.array(text(4_096)).max(100).optional().describe('NAME=VALUE'),
      partition: partition.describe('partition to publish to (default: chosen by the key)'),
    },
    bytesMax: 2 * logLimits.maxBatchBytes,
    // Not audited, because a message is user data, like the value of a key.
    isAudited: false,
    answer: z.object({ partition: whole, offset: whole.optional() }),
    run: (topics, message) => topics.publish(message),
    show: ({ partition, offset }) => `published to partition ${partition} at offset ${offset}\n`,
  }),
  resetOffsets: change({
    http: 'POST /topics/{name}/groups/{group}/reset',
    summary: "reset a consumer group's offsets; stop its members first",
    input: { name, group, to: position, partition, dryRun },
    answer: moves,
    run: async (topics, { group, to, dryRun = false, ...choice }) => ({
      partitions: await topics.resetOffsets(choice, group, to, dryRun),
    }),
    show: ({ partitions }, { dryRun = false }) =>
      formatMoves(partitions, (step) => (step < 0 ? `reads ${-step} again` : `skips ${step}`), dryRun),
  }),
  deadLetters: read({
    http: 'GET /topics/{name}/groups/{group}/dead-letters',
    summary: "list the messages that a consumer group's handler gave up on",
    input: {
      name,
      group,
      limit: wholeFrom(1, 1_000).default(20).describe('maximum number of dead letters to show'),
      after: optional.text(32, 'the last id of the previous page'),
    },
    answer: z.array(
      z.object({
        id: z.string(),
        partition: whole,
        offset: whole,
        key: z.string().optional(),
        error: z.string(),
        timeMs: z.number(),
        cause: z.record(z.string(), z.unknown()).optional(),
        attempts: whole,
        atMs: z.number(),
      }),
    ),
    run: async (topics, { name, group, limit, after }, call) =>
      (await (await topics.deadLetters(name, group)).list(limit, after, call)).map(letterOf),
    show: (letters) =>
      formatTable([
        ['ID', 'KEY', 'ATTEMPTS', 'ERROR'],
        ...letters.map(({ id, key = '-', attempts, error }) => [id, key, String(attempts), error]),
      ]),
  }),
  replay: deadLetterOperation(
    'replay',
    'replayed',
    "give a consumer group's dead letters to its handler again",
  ),
  purge: deadLetterOperation('drop', 'deleted', "delete a consumer group's dead letters"),
  removeGroup: change({
    http: 'DELETE /topics/{name}/groups/{group}',
    summary: 'delete the offsets of a consumer group that has no members',
    input: { name, group },
    answer: removed,
    run: (topics, { name, group }) => topics.removeGroup(name, group).then(() => ({ removed: true })),
    show: (_, { group }) => textLines([`removed consumer group ${group}`]),
  }),
  trim: change({
    summary: 'delete the messages before a position, even if they are unread',
    input: { name, before: position, partition, dryRun },
    answer: moves,
    run: async (topics, { before, dryRun = false, ...choice }) => ({
      partitions: await topics.trim(choice, before, dryRun),
    }),
    show: ({ partitions }, { dryRun = false }) =>
      formatMoves(partitions, (step) => `deletes ${step}`, dryRun),
  }),
  remove: change({
    http: 'DELETE /topics/{name}',
    summary: 'delete a topic with its messages and consumer groups',
    input: { name },
    answer: removed,
    run: (topics, { name }) => topics.remove(name).then(() => ({ removed: true })),
    show: (_, { name }) => textLines([`removed topic ${name}`]),
  }),
}
