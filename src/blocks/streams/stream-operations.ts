// The operator's view of stream jobs. Each operation becomes a CLI command and an HTTP route.
import { suggestingName } from '../../core/block/unknown-name.ts'
import { z } from 'zod'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { textLines } from '../../core/base/text-lines.ts'
import { visibleJson } from '../../core/base/visible-text.ts'
import { formatBytes } from '../../core/contracts/byte-size.ts'
import { type Describes, operationsWithin } from '../../core/block/operation.ts'
import { optional, text, whole, wholeFrom } from '../../core/block/operation-fields.ts'
import { formatJob, formatJobs, formatSavepoints } from './operating/format-streams.ts'
import { serveStreams } from './operating/serve-streams.ts'
import { stateJson } from './operating/state-json.ts'
import type { JobDescription, SavepointDescription } from './stream-types.ts'

export const about = 'inspect stream jobs and their state; skip bad events; take savepoints'

const badEvent = z.object({
  id: z.string(),
  topic: optional.string("the event's source topic; absent for the output of a window or timer"),
  partition: whole.optional(),
  offset: whole.optional(),
  key: z.string().optional(),
  timeMs: z.number(),
})

const jobSummary = z.object({
  name: z.string(),
  status: z
    .enum(['running', 'waiting', 'failed', 'paused', 'stopped', 'finished'])
    .describe(
      'job status: waiting if no process runs it, paused during a savepoint, stopped if a savepoint ended it',
    ),
  members: z.array(z.string()).describe('the processes that run the job'),
  failure: z
    .object({
      instance: z.string(),
      message: z.string(),
      atMs: z.number(),
      event: badEvent.optional().describe('the event that caused the failure, if any'),
      isSkipped: optional.boolean('whether the job will skip the failing event on its next run'),
    })
    .optional(),
})

const instance = z.object({
  partition: whole,
  owner: optional.string('the process that runs the instance'),
  eventsIn: whole,
  eventsOut: whole,
  eventsLate: whole.describe('events that arrived after their window had closed'),
  eventsBad: whole.describe('bad events that were skipped or sent to the dead-letter topic'),
  eventsDropped: whole.describe(
    'events that were discarded, because they arrived late or could not be processed',
  ),
  eventsPerSecond: z.number(),
  busy: z.number().describe('fraction of the last few seconds spent working, from 0 to 1'),
  watermarkMs: optional.number('the watermark; absent before the first event, and after the job finishes'),
  lag: whole.describe('unread messages in the input topics'),
  backlogBytes: whole.describe('bytes sent by earlier stages and not yet read'),
  stateBytes: whole,
  committedAtMs: z.number().optional(),
})

const stage = z.object({
  name: z.string(),
  kind: z.string(),
  inputs: z.array(z.union([z.object({ topic: z.string() }), z.object({ stage: z.string() })])),
  sinks: z.array(z.string()).describe('the topics that the stage publishes to'),
  pressure: z
    .enum(['none', 'origin', 'held'])
    .describe(
      'backpressure: `origin` if this stage is the bottleneck, `held` if a later stage is slowing it down',
    ),
  slowest: z
    .object({
      topic: z.string(),
      partition: whole,
      behindMs: optional.number(
        'event time by which the partition trails the fastest; absent before its first event',
      ),
    })
    .optional()
    .describe("the partition that holds back the stage's watermark"),
  totals: instance.omit({ partition: true, owner: true, committedAtMs: true }),
  instances: z.array(instance),
})

const jobDescription = jobSummary
  .extend({ checkpoints: z.string(), stages: z.array(stage) })
  .meta({ id: 'StreamJob' }) satisfies Describes<JobDescription>

const savepointDescription = z.object({
  name: z.string(),
  job: z.string(),
  atMs: z.number(),
  bytes: whole,
}) satisfies Describes<SavepointDescription>

const removed = z.object({ removed: z.boolean() })

const name = text(60).describe('name of the job')
const savepoint = text(60).describe('the name of the savepoint')
const description =
  'If the job stores its checkpoints in files, use the command line instead of the HTTP API.'

const { read, change } = operationsWithin(serveStreams)

export const operations = {
  list: read({
    http: 'GET /streams/jobs',
    summary: 'show each stream job with its status',
    answer: z.array(jobSummary),
    run: (streams, _, call) => streams.list(call),
    show: formatJobs,
  }),
  show: read({
    http: 'GET /streams/jobs/{name}',
    summary: 'show the stages of a job with their rates, lag, watermarks and back-pressure',
    input: { name },
    answer: jobDescription,
    run: (streams, { name }, call) => streams.describe(name, call),
    show: formatJob,
  }),
  state: read({
    http: 'GET /streams/jobs/{name}/state',
    summary: 'show the state that a step (operator) of a stream job has saved for a key',
    description,
    input: {
      name,
      operator: text(60).describe(
        "the name of the stateful step in the job's pipeline, such as a window or an aggregate",
      ),
      key: z.string().max(4_096).describe('the key, as returned by keyBy'),
    },
    answer: z.object({
      state: z
        .unknown()
        .optional()
        .describe(
          "the key's state, if any. Non-JSON values are tagged as $map, $set, $date, $bigint, $bytes (base64), $number or $text",
        ),
      isSliced: optional.boolean(
        "true if the state lists slices of time, since merging them into windows needs the job's code",
      ),
    }),
    run: async (streams, { name, operator, key }, call) => {
      const read = async (slices: boolean) => {
        const state = await streams.state(name, operator, key, { ...call, slices })
        return state === undefined ? {} : { state: stateJson(state), ...(slices && { isSliced: true }) }
      }
      return await read(false).catch((error: unknown) =>
        isAlthingError(error) && error.details?.['field'] === 'slices' ? read(true) : Promise.reject(error),
      )
    },
    show: ({ state, isSliced }, { operator, key }) =>
      state === undefined
        ? textLines([`${operator} has no state for ${key}`])
        : `${isSliced === true ? 'slices of time, not whole windows:\n' : ''}${visibleJson(JSON.stringify(state, undefined, 2))}\n`,
  }),
  skip: change({
    http: 'POST /streams/jobs/{name}/skips',
    summary: 'let a failed job skip the event that caused the failure, the next time the job runs',
    input: {
      name,
      event: optional.text(
        1_100,
        'id of the event to skip, as TOPIC/PARTITION/OFFSET, such as payments/0/17 (default: the event that caused the last failure)',
      ),
    },
    answer: z.object({ event: z.string() }),
    run: async (streams, { name, event }, call) => ({
      event: await streams
        .skip(name, { ...call, event })
        .catch(suggestingName(name, () => streams.list(call))),
    }),
    show: ({ event }, { name }) =>
      textLines([`${name} will skip the event ${event} if it fails again; start the job's program again`]),
  }),
  savepoint: change({
    http: 'POST /streams/jobs/{name}/savepoints',
    summary: "save a job's state and offsets, so that a new job can start from them",
    description,
    input: {
      name,
      savepoint,
      stop: optional.boolean('stop the job permanently at the savepoint'),
      timeoutMs: wholeFrom(1, 600_000).default(60_000).describe('how long to wait for the job to pause'),
    },
    answer: savepointDescription,
    run: (streams, { name, savepoint, stop = false, timeoutMs }, call) =>
      streams
        .savepoint(name, savepoint, { ...call, stop, timeoutMs })
        .catch(suggestingName(name, () => streams.list(call))),
    show: ({ name, job, bytes }, { stop }) =>
      textLines([
        `took savepoint ${name} (${formatBytes(bytes)}); ${job} ${stop ? 'is stopped' : 'goes on'}`,
      ]),
  }),
  savepoints: read({
    summary: 'show the savepoints of all jobs',
    answer: z.array(savepointDescription),
    run: (streams, _, call) => streams.savepoints(call),
    show: formatSavepoints,
  }),
  removeSavepoint: change({
    http: 'DELETE /streams/savepoints/{savepoint}',
    summary: 'delete a savepoint with its copy of the state',
    description,
    input: { savepoint },
    answer: removed,
    run: async (streams, { savepoint }, call) => {
      await streams
        .removeSavepoint(savepoint, call)
        .catch(suggestingName(savepoint, () => streams.savepoints(call)))
      return { removed: true }
    },
    show: (_, { savepoint }) => textLines([`removed savepoint ${savepoint}`]),
  }),
  remove: change({
    http: 'DELETE /streams/jobs/{name}',
    summary: 'delete a job that no process runs, with its state; its savepoints stay',
    description,
    input: { name },
    answer: removed,
    run: async (streams, { name }, call) => {
      await streams.remove(name, call).catch(suggestingName(name, () => streams.list(call)))
      return { removed: true }
    },
    show: (_, { name }) => textLines([`removed stream job ${name}`]),
  }),
}
