import { z } from 'zod'
import { errorText } from '../../../core/base/error-text.ts'
import { textLines } from '../../../core/base/text-lines.ts'
import { invalidArgument, isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { inChunks } from '../../../core/messages/in-chunks.ts'
import { guarantees } from '../../../core/block/guarantees.ts'
import { type Describes, type Fields, operationsOn } from '../../../core/block/operation.ts'
import {
  durationField,
  jsonFrom,
  momentFrom,
  namedObject,
  optional,
  quickField,
  text,
  whole,
  wholeFrom,
} from '../../../core/block/operation-fields.ts'
import {
  shownJson,
  actionsText,
  formatDrops,
  formatHistory,
  formatList,
  formatPage,
  formatPlan,
  formatSkipPlan,
  formatStatus,
  moreText,
} from './format-runs.ts'
import type { Workflow } from '../api/workflow.ts'
import {
  awaitsRepair,
  pathOf,
  type ResumeChoices,
  stepKinds,
  unresolvedReasons,
} from '../model/run-record.ts'
import { runActions, type WorkflowStatus, stepStates, workflowStates } from '../model/workflow-status.ts'
import type { WorkflowHistory } from '../api/workflow-history.ts'
import { listDefinitions } from '../api/workflow-definitions.ts'
import { definitionsOperation, kindField } from './definitions-operation.ts'
import type { RerunPlan } from '../repair/rerun.ts'
import { didYouMean, noSuchName } from '../../../core/contracts/no-such-name.ts'
import { wasCancelled, wasRefused } from '../repair/late-requests.ts'
import { wouldCancel } from '../repair/operator-actions.ts'
import { hasFailedParent } from '../repair/resume.ts'
import { queryStates, statusesOf } from '../api/workflow-search.ts'
import { engine, WorkflowService } from '../api/workflow-service.ts'
import { maxTags } from '../model/run-tags.ts'
import type { QueueServiceOptions } from '../../queues/queue-service.ts'
import type { RunStore } from '../storage/run-store.ts'
import { runStates } from '../model/run-status.ts'
import type { RunSearch } from '../storage/run-search.ts'
import { maxVersion } from '../engine/versions.ts'

export const about = 'find, inspect and repair workflows and transactions'

const words = z.string()
const place = z.object({ name: words, id: words }).optional()
const statusFields = z.object({
  name: words,
  id: words,
  kind: kindField,
  version: optional.whole('the version of the workflow that runs it'),
  key: words.optional(),
  tags: z.array(words).optional(),
  parent: place,
  isQueued: optional.boolean('it waits for its turn among the runs of its key'),
  dueMs: optional.number('it is delayed until this time'),
  priority: whole.optional(),
  state: z.enum(runStates),
  runState: z.enum(workflowStates).describe('the state as searches, the console and the SQL view name it'),
  atMs: z.number(),
  endMs: z.number().optional(),
  decision: z.enum(['commit', 'abort']).optional(),
  error: words.optional().describe('the reason for the rollback'),
  parked: words.optional().describe('why the workflow or transaction has stopped and waits for an operator'),
  pausedBy: words.optional().describe('the handler for which the main function has paused'),
  steps: z.array(
    z.object({
      name: words,
      state: z.enum(stepStates),
      attempts: whole,
      error: words.optional(),
      dueMs: z.number().optional(),
    }),
  ),
  unresolved: z
    .array(z.object({ name: words, reason: z.enum(unresolvedReasons) }))
    .optional()
    .describe(
      'steps that may have changed external systems without being compensated, and need a manual check',
    ),
  openSteps: z.array(words),
  actions: z
    .array(z.enum(runActions))
    .describe('the operator actions, such as retry or cancel, that are safe in the current state'),
}) satisfies Describes<WorkflowStatus>

const plan = z.object({
  repeats: z.array(words).describe('in a reply to restart or resume: the steps that run again'),
  keeps: z.array(words).describe('in a reply to restart or resume: the steps that keep their results'),
  undecided: z.array(words).optional().describe('in a reply to resume: the steps that need repeat or keep'),
  redelivers: z
    .array(words)
    .optional()
    .describe('in a reply to restart: the waits whose messages the run gets again'),
  drops: z
    .array(words)
    .optional()
    .describe('in a reply to restart: the waits whose refused updates or answers to tokens are forgotten'),
})

const status = statusFields.meta({ id: 'WorkflowStatus' })

const which = {
  name: text(256).describe('the name of the workflow or coordinator'),
  id: text(256).describe('the id of the workflow or transaction'),
}

const history = namedObject('WorkflowHistory', {
  ...statusFields.shape,
  input: z.unknown().optional(),
  result: z.unknown().optional(),
  published: z.unknown().optional().describe('the value last passed to setState'),
  stack: words.optional(),
  startedBy: z.object({ kind: z.enum(['actor', 'workflow']), name: words, id: words }).optional(),
  resumes: whole.optional(),
  run: whole,
  patches: z.array(words),
  steps: z.array(
    status.shape.steps.element.extend({
      kind: z.enum(stepKinds),
      atMs: z.number(),
      endMs: z.number().optional(),
      outcome: z.enum(['done', 'failed', 'lost']).optional(),
      order: whole.optional(),
      result: z.unknown().optional(),
      tries: z
        .array(z.object({ atMs: z.number(), endMs: z.number().optional(), error: words.optional() }))
        .optional(),
      failure: words.optional(),
      cause: z.record(words, z.unknown()).optional(),
      stack: words.optional(),
      progress: z.unknown().optional(),
      child: place,
    }),
  ),
  replay: z.object({
    seed: words,
    startMs: z.number(),
    checkedFrom: whole,
    isFinal: z.boolean(),
    guards: z.record(z.string(), whole).optional(),
    isInputUnchecked: z.boolean().optional(),
    isInputRaw: z.boolean().optional(),
    quirks: z.record(z.string(), z.unknown()).optional(),
    dated: z.record(z.string(), z.string()).optional(),
    draws: z.record(z.string(), z.any()).optional(),
    traits: z.record(z.string(), z.any()).optional(),
    state: z.object({ text: words, at: z.number() }).optional(),
    accepted: z.array(z.any()).optional(),
  }),
}) satisfies Describes<WorkflowHistory>

const filter = {
  name: which.name.optional(),
  key: optional.text(256, 'only those that were started with this key'),
  tags: z.array(text(256)).max(maxTags).optional().describe('only those that have all of these tags'),
  parentName: optional.text(256, 'only the children of a workflow: its name'),
  parentId: optional.text(256, 'only the children of a workflow: its id'),
  order: optional.enum(['newest'], 'sort by start time, latest first'),
  olderThan: durationField.optional().describe("the minimum age of a workflow, such as '2h'"),
  newerThan: durationField.optional(),
  endedWithin: durationField.optional().describe("only those that ended within this time, such as '2h'"),
  error: optional.text(
    300,
    'only those whose error contains this text in any case, such as the name of the failed step',
  ),
  cursor: optional.text(8_192, 'the cursor of the previous page'),
}
const state = z.enum(queryStates)
const step = text(300).optional()
const choices = {
  repeat: z.array(words).optional().describe("undecided steps that a resume runs again; '*' for the rest"),
  keep: z.array(words).optional().describe("undecided steps that a resume keeps; '*' for the rest"),
}
const details = {
  ...choices,
  force: optional.boolean(
    'cancel a workflow and compensate its steps, even after a step that was declared its point of no return',
  ),
  step: step.describe(
    'the step to skip (default: the one that the workflow has stopped at) or to restart from (default: the first)',
  ),
  result: words.optional().describe('the result of the skipped step, as JSON'),
  reason: optional.text(300, 'the reason for terminating'),
  dryRun: optional.boolean('show which steps would run again, and change nothing'),
  toVersion: wholeFrom(1, maxVersion).optional().describe('the version to upgrade to (default: the newest)'),
}

interface Details extends ResumeChoices {
  readonly dryRun?: boolean | undefined
  readonly force?: boolean | undefined
  readonly includeRejected?: boolean | undefined
  readonly toVersion?: number | undefined
  readonly step?: string | undefined
  readonly result?: unknown
  readonly reason?: string | undefined
}

interface Variant {
  readonly path: string
  readonly details?: Details
}

type Act = (workflow: Workflow, id: string, given: Details, call: CallOptions) => Promise<boolean | RerunPlan>

const acts = {
  cancel: (workflow, id, { force }, call) => workflow.cancel(id, { ...call, force }),
  retry: (workflow, id, _, call) => workflow.retry(id, call),
  skip: (workflow, id, { step, result, dryRun }, call) =>
    dryRun
      ? workflow.skip(id, { ...call, step, dryRun }).then((plan) => plan.applies && plan)
      : workflow.skip(id, { ...call, step, result }),
  accept: (workflow, id, _, call) => workflow.accept(id, call),
  upgrade: (workflow, id, { toVersion, dryRun }, call) =>
    workflow.upgrade(id, { ...call, version: toVersion, dryRun }).then(({ from, to }) => from !== to),
  resume: (workflow, id, { dryRun, repeat, keep }, call) =>
    workflow.resume(id, { ...call, dryRun, repeat, keep }),
  restart: (workflow, id, { step, dryRun }, call) =>
    dryRun
      ? workflow.restart(id, { ...call, step, dryRun })
      : workflow.restart(id, { ...call, step }).then(() => true),
  terminate: (workflow, id, { reason }, call) => workflow.terminate(id, { ...call, reason }),
} satisfies Record<string, Act>
type Action = keyof typeof acts

const usedBy = {
  force: ['cancel'],
  step: ['skip', 'restart'],
  result: ['skip'],
  reason: ['terminate'],
  repeat: ['resume'],
  keep: ['resume'],
  toVersion: ['upgrade'],
  includeRejected: ['resume'],
}
const maxStartBytes = 2 * 1024 * 1024
const actsAtOnce = 16
const refusedNote =
  "Runs that the workflow's code rejected are left out. To resume them, filter by their error, or add --include-rejected."

/** The service behind the commands and routes. It requires no guarantees, since the workers have checked those. */
export class OperatorService extends WorkflowService {
  constructor(options: QueueServiceOptions) {
    super({ recipe: 'transactions', needs: [] }, options)
  }
}

const { read, change } = operationsOn(({ store, world }) => {
  const workflows = new OperatorService({ store, world, accept: guarantees })
  const { runs, search } = workflows[engine].parts
  return { workflows, runs, search }
})

/** Fields beyond the path need a body, which `cancel` and `skip` do not take. So their variants have routes of their own. */
const action = <More extends Fields = {}>(
  kind: Action,
  summary: string,
  more = {} as More,
  variant?: Variant,
) =>
  change({
    http: `POST /workflows/{name}/{id}/${variant?.path ?? kind}`,
    summary,
    input: { ...which, ...more },
    answer: status,
    run: async ({ workflows, search }, given, call) => {
      const { name, id, ...rest } = given as Details & { readonly name: string; readonly id: string }
      const workflow = workflows.open(name)
      const isTaken = await acts[kind](
        workflow,
        id,
        parsed({ ...rest, ...variant?.details }),
        limitsOf(call),
      ).catch(suggesting(search, name, call))
      const now = await workflow.status(id, limitsOf(call))
      if (isTaken) return now
      const others = now.endMs === undefined ? '; terminate ends it in any state' : ''
      throw refusal(
        'conflict',
        `cannot ${kind} ${name} ${id}: it is ${now.runState}; safe actions: ${actionsText(now)}${others}`,
      )
    },
    show: () => `${kind} accepted\n`,
  })

export const operations = {
  list: read({
    summary:
      'list unfinished workflows and transactions; those that are failing or parked (waiting for an operator) come first',
    input: {
      limit: wholeFrom(0, 1_000).default(100).describe('show at most this many'),
      quick: quickField('above 1,000, choose by name and id instead of age'),
    },
    answer: z.object({
      counts: z.array(z.object({ name: words, open: whole, failing: whole, parked: whole })),
      runs: z.array(status),
    }),
    run: ({ workflows }, given, call) => workflows.unfinished({ ...limitsOf(call), ...given }),
    show: formatList,
  }),
  search: read({
    http: 'GET /workflows/search',
    summary: 'find workflows and transactions by name, state, key, tags, parent and age, also ended ones',
    input: { ...filter, state: state.optional(), limit: wholeFrom(1, 1_000).default(100) },
    answer: z.object({ runs: z.array(status), cursor: words.optional() }),
    run: ({ workflows }, query, call) => workflows.search({ ...withParent(query), ...limitsOf(call) }),
    show: formatPage,
  }),
  definitions: read({
    ...definitionsOperation,
    run: async ({ workflows }, _, call) => ({
      definitions: await listDefinitions(workflows[engine].parts, limitsOf(call)),
    }),
  }),
  find: read({
    http: 'GET /workflows/find',
    summary: 'find workflows of any name by their id, or by its beginning',
    input: { prefix: text(256).describe('an id, or its beginning'), limit: wholeFrom(1, 1_000).default(20) },
    answer: z.object({ found: z.array(status) }),
    run: async ({ search }, { prefix, limit }, call) => ({
      found: statusesOf(await search.byId(prefix, limit, limitsOf(call))),
    }),
    show: ({ found }) => formatPage({ runs: found }),
  }),
  show: read({
    http: 'GET /workflows/{name}/{id}',
    summary:
      'show the state of a workflow or transaction, the last reply of each participant, and the commands that are safe to run on it',
    input: which,
    answer: status,
    run: ({ workflows }, { name, id }, call) => workflows.open(name).status(id, limitsOf(call)),
    show: formatStatus,
  }),
  history: read({
    http: 'GET /workflows/{name}/{id}/history',
    summary:
      'show the timeline with input, results and stack traces; pass the --json output to replayWorkflow',
    input: {
      ...which,
      run: wholeFrom(1).optional().describe('the number of an earlier run of this id (default: the latest)'),
      last: wholeFrom(1).optional().describe('show only this many of the newest steps'),
      offset: wholeFrom(0).default(0).describe('skip this many of the newest steps'),
    },
    answer: history.extend({
      stepCount: whole,
      isCancelledForGood: optional.boolean('it was cancelled after it had failed'),
    }),
    run: async ({ workflows, runs }, { name, id, run, last = Infinity, offset }, call) => {
      const { steps, ...rest } = await workflows.open(name).history(id, { ...limitsOf(call), run })
      const end = Math.max(0, steps.length - offset)
      const head =
        run === undefined && rest.state !== 'running' && (await runs.head(pathOf(name, id), limitsOf(call)))
      const isCancelledForGood =
        (head && awaitsRepair(head.record) && (await runs.wasCancelledLate(head))) || undefined
      return {
        ...rest,
        isCancelledForGood,
        stepCount: steps.length,
        steps: steps.slice(Math.max(0, end - last), end),
      }
    },
    show: formatHistory,
  }),
  start: change({
    http: 'POST /workflows/{name}/start',
    summary: 'start a workflow, now or later',
    input: {
      name: text(256).describe('the name of the workflow'),
      input: words.optional().describe('the input, as JSON'),
      id: optional.text(256, 'a unique id; a start with a known id is ignored'),
      key: optional.text(256, 'grouping key, such as a customer id, for searches and per-key limits'),
      tags: z.array(text(256)).max(maxTags).optional().describe('labels by which a search finds the run'),
      delay: durationField.optional().describe('how long to delay the run, such as 5m'),
      at: optional.text(64, 'the earliest start time, such as 2026-01-31T12:00:00Z'),
      priority: optional.whole('the priority; higher runs first'),
      timeout: durationField.optional().describe('roll the run back unless it ends within this time'),
      keepFor: durationField.optional().describe('how long to keep the run after its end'),
    },
    bytesMax: maxStartBytes,
    answer: z.object({
      id: words,
      isNew: z.boolean().describe('false if a run with this id already existed'),
      existing: optional.enum(['open', 'ended'], 'the state of that run'),
    }),
    run: ({ workflows }, { name, input, at, ...options }, { signal }) => {
      if (at !== undefined && options.delay !== undefined)
        throw invalidArgument('at', at, 'left out if delay is set')
      return workflows.open(name).start(jsonFrom('input', input), {
        ...options,
        at: at === undefined ? undefined : new Date(momentFrom('at', at)),
        signal,
      })
    },
    show: ({ id, isNew }, { name }) =>
      textLines([isNew ? `started ${name} ${id}` : `${name} ${id} already exists, so nothing was started`]),
  }),
  signal: change({
    http: 'POST /workflows/{name}/{id}/signal',
    summary: 'send a workflow the callback or approval that it waits for',
    input: {
      ...which,
      signal: text(256).describe('the signal name, as passed to waitFor'),
      value: words.optional().describe('JSON'),
      key: optional.text(256, 'an idempotency key; repeated signals with this key are dropped'),
    },
    answer: z.object({ isNew: z.boolean() }),
    run: async ({ workflows }, { name, id, signal, value, key }, call) => ({
      isNew: await workflows.open(name).signal(id, signal, jsonFrom('value', value), {
        ...limitsOf(call),
        key,
      }),
    }),
    show: ({ isNew }) =>
      isNew ? 'sent\n' : 'not sent: it has ended or is being undone, or the key is a repeat\n',
  }),
  update: change({
    http: 'POST /workflows/{name}/{id}/update',
    needsValues: true,
    summary: 'send a workflow an update, and wait for its reply',
    input: {
      ...which,
      update: text(256).describe('the name, as passed to onUpdate or waitForUpdate'),
      value: words.optional().describe('JSON'),
      key: optional.text(256, 'an idempotency key; repeats with this key get the same reply'),
    },
    answer: z.object({ reply: z.unknown().optional() }),
    run: async ({ workflows }, { name, id, update, value, key }, call) => ({
      reply: await workflows
        .open(name)
        .update(id, update, jsonFrom('value', value), { ...limitsOf(call), key }),
    }),
    show: ({ reply }) => `${shownJson(reply) ?? 'done'}\n`,
  }),
  cancel: action('cancel', 'roll back a workflow or transaction, unless it has already decided to commit'),
  forceCancel: action(
    'cancel',
    'cancel a workflow and compensate its steps, even after a step that was declared its point of no return',
    {},
    { path: 'force-cancel', details: { force: true } },
  ),
  retry: action(
    'retry',
    'retry a workflow or transaction now, if it is failing or parked (waiting for an operator)',
  ),
  skip: action(
    'skip',
    'skip the step or compensation that a workflow has stopped at, so that you can do its work by hand',
  ),
  skipStep: action(
    'skip',
    'mark any unfinished step as done',
    { step: text(300), result: details.result },
    { path: 'skip-step' },
  ),
  skipPlan: read({
    http: 'GET /workflows/{name}/{id}/skip-plan',
    summary: 'show what a skip would pass over, and which steps would run in their place',
    input: {
      ...which,
      step: step.describe('the step to skip (default: the one that the workflow has stopped at)'),
    },
    answer: z.object({
      applies: z.boolean().describe('false if there is nothing to skip'),
      skips: z.array(words),
      repeats: z
        .array(words)
        .describe('the steps that run in their place; a renamed step repeats its effect'),
      keeps: z.array(words),
      isSafe: z.boolean(),
    }),
    run: ({ workflows }, { name, id, step }, call) =>
      workflows.open(name).skip(id, { ...limitsOf(call), step, dryRun: true }),
    show: formatSkipPlan,
  }),
  accept: action(
    'accept',
    'let a workflow go on although its code now computes other values than it has sent',
  ),
  upgrade: change({
    http: 'POST /workflows/{name}/{id}/upgrade',
    summary: 'move an open workflow to another version, if a worker can replay it with that version',
    input: {
      ...which,
      toVersion: details.toVersion,
      dryRun: optional.boolean('only replay it, and change nothing'),
    },
    answer: z.object({ from: whole, to: whole }),
    run: ({ workflows, search }, { name, id, toVersion, dryRun }, call) =>
      workflows
        .open(name)
        .upgrade(id, { ...limitsOf(call), version: toVersion, dryRun })
        .catch(suggesting(search, name, call)),
    show: ({ from, to }, { dryRun }) =>
      textLines([
        from === to
          ? `it already has version ${to}`
          : `${dryRun ? 'it can move' : 'moved'} from version ${from} to ${to}`,
      ]),
  }),
  resume: change({
    http: 'POST /workflows/{name}/{id}/resume',
    summary: 'continue a failed workflow; finished steps keep their results',
    input: {
      ...which,
      dryRun: details.dryRun,
      ...choices,
      skip: step.describe('a failed step that you have done by hand'),
      result: details.result,
    },
    answer: plan,
    run: ({ workflows, search }, { name, id, ...given }, call) =>
      workflows
        .open(name)
        .resume(id, { ...limitsOf(call), ...parsed(given) })
        .catch(suggesting(search, name, call)),
    show: (answer, { dryRun }) => (dryRun ? '' : 'resume accepted\n') + formatPlan(answer),
  }),
  restart: change({
    http: 'POST /workflows/{name}/{id}/restart',
    summary: 'run a workflow again from a step, without undoing anything',
    input: {
      ...which,
      step: step.describe('the step to restart from (default: the first)'),
      dryRun: details.dryRun,
    },
    answer: statusFields.extend(plan.partial().shape),
    run: async ({ workflows, search }, { name, id, ...given }, call) => {
      const workflow = workflows.open(name)
      const { step, dryRun } = given
      const plan = await workflow
        .restart(id, { ...limitsOf(call), step, dryRun: true })
        .catch(suggesting(search, name, call))
      if (!dryRun) await workflow.restart(id, { ...limitsOf(call), step })
      return {
        ...(await workflow.status(id, limitsOf(call))),
        ...(dryRun ? plan : plan.drops && { drops: plan.drops }),
      }
    },
    show: (answer, { dryRun }) =>
      dryRun ? formatPlan(answer) : `restart accepted\n${formatDrops(answer.drops)}`,
  }),
  terminate: action('terminate', 'stop a workflow immediately and release its locks, without compensation', {
    reason: details.reason,
  }),
  bulk: change({
    http: 'POST /workflows/bulk',
    summary: 'apply an action to all workflows and transactions that match a search',
    input: {
      action: z.enum(Object.keys(acts) as [Action]),
      state,
      ...filter,
      ...details,
      dryRun: optional.boolean('count the matches and the steps that would run again, and change nothing'),
      includeRejected: optional.boolean(
        "also resume runs ended by a rejection, a final error or a wait's timeout",
      ),
      limit: wholeFrom(1, 1_000).default(1_000),
    },
    answer: z.object({
      changed: whole,
      unchanged: whole.describe(
        'matching workflows and transactions that were left unchanged, because their state does not allow the action',
      ),
      failed: z.array(z.object({ name: words, id: words, error: words })),
      steps: z
        .array(z.object({ name: words, repeats: whole, keeps: whole, undecided: whole.optional() }))
        .optional()
        .describe('in a dry run: how many workflows would repeat and keep each step'),
      rejected: optional.whole('in a resume: the matches that need includeRejected'),
      note: words.optional(),
      cursor: words.optional(),
    }),
    run: async (
      { workflows, runs, search },
      {
        action: kind,
        force,
        step,
        result,
        reason,
        dryRun,
        repeat,
        keep,
        toVersion,
        includeRejected,
        ...query
      },
      call,
    ) => {
      const given = parsed({ force, step, result, reason, repeat, keep, toVersion, includeRejected, dryRun })
      refuseUnused(kind, given)
      const { runs: found, cursor } = await workflows.search({ ...withParent(query), ...limitsOf(call) })
      const failed: { name: string; id: string; error: string }[] = []
      const unknown = found.length === 0 ? await unknownName(search, query.name, call) : undefined
      if (unknown !== undefined) throw unknown
      const plans: RerunPlan[] = []
      let changed = 0
      let rejected = 0
      const act = async (match: WorkflowStatus): Promise<void> => {
        const { name, id } = match
        try {
          // A cancellation is a person's decision, which only a resume by id overrides.
          const run = kind === 'resume' && (await runs.head(pathOf(name, id)))
          if (run && (await wasCancelled(runs, run))) return
          if (run && query.error === undefined && (await wasRefused(runs, run))) {
            rejected += 1
            if (!includeRejected) return
          }
          const foreseen = dryRun ? await foresee(runs, match, kind, given) : undefined
          const done = foreseen ?? (await acts[kind](workflows.open(name), id, given, limitsOf(call)))
          if (done) changed += 1
          if (dryRun && typeof done === 'object') plans.push(done)
        } catch (error) {
          failed.push({ name, id, error: errorText(error) })
        }
      }
      const chosen =
        kind === 'resume' && query.name === undefined ? await withoutChildren(runs, found) : found
      for (const some of inChunks(chosen, () => 1, { bytesMax: actsAtOnce })) await Promise.all(some.map(act))
      return {
        changed,
        unchanged: found.length - changed - failed.length,
        failed,
        cursor,
        steps: dryRun ? stepCounts(plans) : undefined,
        rejected: rejected || undefined,
        note: rejected > 0 && !includeRejected ? refusedNote : undefined,
      }
    },
    remark: ({ note }) => (note === undefined ? '' : textLines([note])),
    show: ({ changed, unchanged, failed, cursor, steps = [] }, { action: kind, dryRun }) =>
      textLines([
        `${kind} ${dryRun ? 'would be accepted' : 'accepted'} for ${changed}; does not apply to ${unchanged}; failed for ${failed.length}`,
        ...steps.map(
          (each) =>
            `${each.name}: runs again in ${each.repeats}, kept in ${each.keeps}${each.undecided ? `, needs --repeat or --keep in ${each.undecided}` : ''}`,
        ),
        ...failed.map(({ name, id, error }) => `${name} ${id}: ${error}`),
      ]) + moreText(cursor),
  }),
}

function refuseUnused(kind: Action, given: Details): void {
  for (const [field, kinds] of Object.entries(usedBy)) {
    const value: unknown = Reflect.get(given, field)
    if (value !== undefined && !kinds.includes(kind))
      throw invalidArgument(field, value, `left out, unless the action is ${kinds.join(' or ')}`)
  }
}

/** Whether an action would be accepted. `undefined` for those that have a dry run of their own. */
async function foresee(
  runs: RunStore,
  match: WorkflowStatus,
  kind: Action,
  { force = false }: Details,
): Promise<boolean | undefined> {
  if (kind === 'terminate') return match.endMs === undefined
  if (kind === 'retry' || kind === 'accept') return match.actions.includes(kind)
  if (kind !== 'cancel') return undefined
  const run = await runs.head(pathOf(match.name, match.id))
  return run !== undefined && (await wouldCancel(runs, run, force))
}

function withParent<Query extends { readonly parentName?: string; readonly parentId?: string }>({
  parentName: name,
  parentId: id,
  ...query
}: Query) {
  if (name === undefined && id === undefined) return query
  if (name === undefined)
    throw invalidArgument('parentName', name, 'the name of the workflow with this parentId')
  if (id === undefined) throw invalidArgument('parentId', id, 'the id of the workflow with this parentName')
  return { ...query, parent: { name, id } }
}

/** Leaves out the children of failed runs, since resuming a parent resumes them. */
async function withoutChildren(runs: RunStore, found: readonly WorkflowStatus[]): Promise<WorkflowStatus[]> {
  const isLeft = await Promise.all(found.map(({ name, id }) => hasFailedParent(runs, pathOf(name, id))))
  return found.filter((_, i) => !isLeft[i])
}

function stepCounts(
  plans: readonly RerunPlan[],
): { name: string; repeats: number; keeps: number; undecided?: number }[] {
  const counts = new Map<string, ReturnType<typeof stepCounts>[number]>()
  for (const list of ['repeats', 'keeps', 'undecided'] as const)
    for (const name of plans.flatMap((each) => each[list] ?? [])) {
      const count = counts.getOrInsert(name, { name, repeats: 0, keeps: 0 })
      count[list] = (count[list] ?? 0) + 1
    }
  return [...counts.values()]
}

async function unknownName(
  search: RunSearch,
  name: string | undefined,
  call: CallOptions,
): Promise<Error | undefined> {
  if (name === undefined) return undefined
  const names = await search.names(limitsOf(call))
  return names.includes(name) ? undefined : noSuchName('workflow', name, names)
}

/** Adds the nearest name to a `not-found`. */
function suggesting(search: RunSearch, name: string, call: CallOptions): (error: unknown) => Promise<never> {
  return async (error) => {
    if (!isAlthingError(error, 'not-found')) throw error
    const names = await search.names(limitsOf(call))
    throw names.includes(name) ? error : refusal('not-found', error.message + didYouMean(name, names))
  }
}

function parsed(given: Details): Details {
  return { ...given, result: typeof given.result === 'string' ? jsonFrom('result', given.result) : undefined }
}

function limitsOf({ signal, timeoutMs }: CallOptions): CallOptions {
  return { signal, timeoutMs }
}
