import { z } from 'zod'
import { textLines } from '../../core/base/text-lines.ts'
import { type Describes, operationsOn } from '../../core/block/operation.ts'
import { namedObject, optional, text, whole, wholeFrom } from '../../core/block/operation-fields.ts'
import { CronOffice } from './cron-office.ts'
import type { CronActive, CronOverview, CronPending, CronRecord } from './cron-types.ts'
import { formatHistory, formatSchedules } from './format-cron.ts'

export const about = 'manage cron schedules; each occurrence runs on one instance of your application'
export const tag = 'coordination'

const kind = z.enum(['scheduled', 'missed', 'manual'])

const pending = {
  notBeforeMs: optional.number('when the backoff of a retry ends'),
  uncounted: whole.optional(),
  refusedSinceMs: optional.number('when a resilience policy first refused a call of the run'),
  id: z.string().describe('id of the run: its scheduled time, or `manual-…` if it was started by hand'),
  kind,
  scheduledMs: z.number(),
  attempt: whole,
  missed: whole.describe('how many missed occurrences of the schedule were combined into this run'),
}

const cronPending = z.object(pending) satisfies Describes<CronPending>

const cronActive = z.object({
  ...pending,
  by: z.string().describe('the instance that took the run'),
  startedMs: z.number(),
}) satisfies Describes<CronActive>

const cronSchedule = namedObject('Schedule', {
  name: z.string(),
  definition: z.object({
    schedule: z.string().optional(),
    everyMs: optional.number('the fixed interval, if there is no cron expression'),
    timeZone: z.string(),
    missed: z.enum(['skip', 'run-once', 'run-all']),
    missedMax: whole,
    startWithinMs: z.number(),
    overlap: z.enum(['skip', 'queue', 'allow']),
    runsMax: whole,
    delivery: z.enum(['at-most-once', 'at-least-once']),
    attemptsMax: whole,
    backoff: z.object({ minMs: z.number(), maxMs: z.number() }).optional(),
    timeoutMs: z.number().optional(),
    ttlMs: z.number(),
    historyMax: whole,
  }),
  nextMs: optional.number('when the next run is due; absent while the schedule is paused'),
  decidedUntilMs: z.number(),
  paused: z.object({ by: z.string(), reason: z.string().optional(), atMs: z.number() }).optional(),
  running: z.array(cronActive),
  waiting: z.array(cronPending),
}) satisfies Describes<CronOverview>

const cronRecord = namedObject('ScheduleRecord', {
  id: z.string(),
  kind,
  scheduledMs: z.number(),
  outcome: z.enum(['succeeded', 'failed', 'timed-out', 'interrupted', 'missed', 'skipped']),
  count: whole.describe('number of scheduled occurrences that this history entry covers'),
  attempt: whole.optional(),
  by: z.string().optional(),
  startedMs: z.number().optional(),
  durationMs: z.number().optional(),
  token: whole.optional(),
  result: z.string().optional(),
  error: z.string().optional(),
  cause: z.record(z.string(), z.unknown()).optional(),
}) satisfies Describes<CronRecord>

const paused = z.object({ name: z.string(), paused: z.boolean() })
const name = text(256).describe('the name of the schedule')
const { read, change } = operationsOn(({ store, world }) => new CronOffice(store, world))

export const operations = {
  list: read({
    id: 'listSchedules',
    summary: 'show each schedule: its next run, and what runs or waits now',
    input: {
      limit: wholeFrom(1, 1_000).optional().describe('maximum number of schedules to show (default: all)'),
      after: optional.text(256, 'the last name of the previous page'),
    },
    answer: z.array(cronSchedule),
    run: (cron, { limit, after }, call) => cron.list(call, limit, after),
    show: (schedules, _, nowMs) => formatSchedules(schedules, nowMs),
  }),
  history: read({
    id: 'scheduleHistory',
    summary: 'show the last runs of a schedule and how they ended, newest first',
    input: { name, limit: wholeFrom(1, 1_000).default(20).describe('maximum number of runs to show') },
    answer: z.array(cronRecord),
    run: (cron, { name, limit }, call) => cron.history(name, { ...call, limit }),
    show: formatHistory,
  }),
  pause: change({
    id: 'pauseSchedule',
    summary: 'pause a schedule; runs in progress continue',
    input: {
      name,
      by: text(256).describe('your name, shown to others'),
      reason: optional.text(512, 'the reason, shown to others'),
    },
    commandDefaults: { by: 'althing cron' },
    answer: paused,
    run: async (cron, { name, by, reason }) => {
      await cron.pause(name, { by, reason })
      return { name, paused: true }
    },
    show: ({ name }) => textLines([`${name} is paused`]),
  }),
  resume: change({
    id: 'resumeSchedule',
    summary: 'resume a schedule from its next occurrence',
    input: { name },
    answer: paused,
    run: async (cron, { name }) => {
      await cron.resume(name)
      return { name, paused: false }
    },
    show: ({ name }) => textLines([`${name} is resumed`]),
  }),
  run: change({
    id: 'runSchedule',
    summary: 'run a schedule once now, even if it is paused',
    input: { name },
    answer: z.object({
      name: z.string(),
      id: z.string().describe('the id of the run, as shown in the history'),
    }),
    run: async (cron, { name }) => ({ name, id: await cron.runNow(name) }),
    show: ({ id }) => textLines([`queued run ${id}; the next available instance will start it`]),
  }),
  replay: change({
    id: 'replaySchedule',
    summary: 'repeat a run that did not succeed, with the same id and scheduled time',
    input: {
      name,
      id: text(256).describe('the id of the run, as shown in the history'),
      dryRun: optional.boolean('show the run without queuing it'),
    },
    answer: cronPending,
    run: (cron, { name, id, dryRun }) => cron.replay(name, id, dryRun === true),
    show: ({ id, attempt }, { dryRun }) =>
      textLines([`${dryRun === true ? 'would queue' : 'queued'} attempt ${attempt} of run ${id}`]),
  }),
  remove: change({
    id: 'removeSchedule',
    http: 'DELETE /cron/{name}',
    summary: 'delete a schedule and its history, and stop it on all instances',
    input: { name },
    answer: z.object({ name: z.string(), removed: z.boolean() }),
    run: async (cron, { name }) => {
      const removed = await cron.remove(name)
      if (!removed) throw await cron.notFound(name)
      return { name, removed }
    },
    show: ({ name }) => textLines([`${name} is removed`]),
  }),
}
