// The operations of the compute block. Each one becomes an HTTP route and an `althing compute` command.
import { z } from 'zod'
import { exactJson } from '../../core/base/exact-json.ts'
import { textLines } from '../../core/base/text-lines.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { guarantees } from '../../core/block/guarantees.ts'
import { type Given, operationsOn, type OperationContext } from '../../core/block/operation.ts'
import { jsonFrom, optional, quickField, text, wholeFrom } from '../../core/block/operation-fields.ts'
import { computeStatus, schedulerSettings, taskReport } from './compute-schemas.ts'
import { ComputeService } from './compute-service.ts'
import { formatDeadTasks, formatReport, formatStatus } from './format-compute.ts'
import { placements, policies } from './scheduling/settings.ts'
import type { Runnable, TaskOptions } from './task-options.ts'

export const about = 'run tasks, services and map-reduce jobs on a pool of workers'

const id = text(256).describe('id of the task')
const service = text(256).describe('name of the service')
const input = optional.string('input of the task, as JSON')

const taskFields = {
  task: text(256).describe(
    "name of a function that the workers' task module exports, or of a program if you pass --args",
  ),
  args: optional.string('run the task as an external program, with this JSON array of arguments'),
  cpu: optional.number('CPU cores that the task needs (default 1)'),
  memory: optional.quantity('memory that the task needs (default 256MiB)'),
  disk: optional.quantity('disk space that the task needs'),
  priority: optional.whole('priority of the task; higher priorities start first'),
  tenant: optional.text(256, 'tenant to charge the task to, when workers are shared between tenants'),
  labels: optional.string('JSON object of labels that its worker must have'),
}

/** Converts an operation's fields to the task and its options, as `submit` takes them. */
function taskIn({ task, args, labels, ...rest }: Given<typeof taskFields>): [Runnable, TaskOptions] {
  const list = args === undefined ? [] : jsonFrom('args', args)
  if (!Array.isArray(list)) throw invalidArgument('args', args, 'a JSON list, such as ["-9", "a.log"]')
  return [
    args === undefined ? task : { command: [task, ...list] },
    { ...rest, labels: jsonFrom('labels', labels) as TaskOptions['labels'] },
  ]
}

const quick = quickField("above 1,000 tasks, use the scheduler's counts and only the first waiting tasks")

// Accepts any engine: the workers check its guarantees when they start.
const computeOf = ({ store, world }: OperationContext) =>
  new ComputeService({ store, world, accept: guarantees })
const { read, change } = operationsOn(computeOf)

export const operations = {
  status: read({
    http: 'GET /compute',
    summary: 'show workers with their resource usage, and tasks, services and jobs',
    input: {
      limit: wholeFrom(0, 1_000).default(50).describe('show at most this many waiting and running tasks'),
      quick,
    },
    answer: computeStatus,
    run: (compute, given, call) => compute.status({ ...call, ...given }),
    show: formatStatus,
  }),
  submit: change({
    http: 'POST /compute/tasks',
    summary: 'submit a task to the worker pool',
    input: {
      ...taskFields,
      input,
      id: id.optional(),
      timeout: optional.quantity('timeout for each attempt, such as 5m'),
    },
    bytesMax: 1024 * 1024,
    isAudited: false,
    answer: z.object({ id: z.string(), isNew: z.boolean() }),
    run: async (compute, { input: json, ...given }, { signal }) => {
      const [what, options] = taskIn(given)
      const task = await compute.submit(what, jsonFrom('input', json), { ...options, signal })
      return { id: task.id, isNew: task.isNew }
    },
    show: (task) => textLines([task.id]),
  }),
  result: read({
    http: 'GET /compute/tasks/{id}/result',
    summary: 'wait for a task and show its result',
    input: { id },
    answer: z.object({ result: z.unknown() }),
    run: async (compute, given, call) => ({
      result: (await compute.result(given.id, { signal: call.signal })) ?? null,
    }),
    show: ({ result }) => textLines([exactJson(result, 'store')]),
  }),
  why: read({
    http: 'GET /compute/tasks/{id}',
    summary: 'show the state of a task, and why each worker cannot run it',
    input: { id, quick },
    answer: taskReport,
    run: (compute, given, call) => compute.why(given.id, { ...call, quick: given.quick }),
    show: formatReport,
  }),
  dryRun: read({
    http: 'GET /compute/dry-run',
    summary: 'show where a task would start, or why it would wait',
    input: taskFields,
    answer: taskReport,
    run: (compute, given) => compute.dryRun(...taskIn(given)),
    show: formatReport,
  }),
  cancel: change({
    http: 'DELETE /compute/tasks/{id}',
    summary: 'cancel a task, and stop it if it runs',
    input: { id },
    answer: z.object({ isCancelled: z.boolean() }),
    run: async (compute, given, call) => {
      const isCancelled = await compute.cancel(given.id, call)
      // Fail with `not-found` for an unknown id. `why` does that, and succeeds for a task that has already ended.
      if (!isCancelled) await compute.why(given.id, { ...call, quick: true })
      return { isCancelled }
    },
    show: ({ isCancelled }) => (isCancelled ? 'cancelled\n' : 'no such task is waiting or running\n'),
  }),
  dead: read({
    http: 'GET /compute/dead',
    summary: 'list the dead letters: submitted tasks whose attempts have all failed',
    input: {
      after: id.optional().describe('the last id of the previous page'),
      limit: wholeFrom(1, 1_000).default(100).describe('the maximum number of results'),
    },
    answer: z.array(z.object({ id: z.string(), name: z.string(), atMs: z.number(), error: z.string() })),
    run: async (compute, page, { signal, timeoutMs }) =>
      await compute.deadLetters({ ...page, signal, timeoutMs }),
    show: formatDeadTasks,
  }),
  replay: change({
    http: 'POST /compute/dead/{id}/replay',
    summary: 'run a failed task again, with a fresh set of attempts',
    input: { id },
    answer: z.object({ id: z.string() }),
    run: (compute, { id }, call) => compute.replayDeadLetter(id, call).then(() => ({ id })),
    show: ({ id }) => textLines([`queued ${id}`]),
  }),
  drop: change({
    http: 'DELETE /compute/dead/{id}',
    summary: 'delete a dead letter',
    input: { id },
    answer: z.object({ id: z.string() }),
    run: (compute, { id }, call) => compute.dropDeadLetter(id, call).then(() => ({ id })),
    show: ({ id }) => textLines([`dropped ${id}`]),
  }),
  deploy: change({
    http: 'PUT /compute/services/{name}',
    summary: 'deploy a task as a service, and keep its instances running',
    input: {
      name: service,
      ...taskFields,
      input,
      instances: wholeFrom(0).default(1).describe('number of instances'),
    },
    isAudited: false,
    answer: z.object({ name: z.string() }),
    run: async (compute, { name, input: json, ...given }, { signal }) => {
      const [what, options] = taskIn(given)
      await compute.deploy(name, what, { ...options, input: jsonFrom('input', json), signal })
      return { name }
    },
    show: ({ name }) => textLines([`deployed ${name}`]),
  }),
  undeploy: change({
    http: 'DELETE /compute/services/{name}',
    summary: 'stop all instances of a service',
    input: { name: service },
    answer: z.object({ name: z.string() }),
    run: (compute, { name }, call) => compute.undeploy(name, call).then(() => ({ name })),
    show: ({ name }) => textLines([`removed ${name}`]),
  }),
  configure: change({
    http: 'PUT /compute/settings',
    summary: 'change how tasks are scheduled',
    input: {
      policy: optional.enum(policies, 'scheduling policy: fair, capacity or fifo'),
      placement: optional.enum(
        placements,
        'placement of tasks: spread them over the workers, or pack them onto few',
      ),
      preempt: optional.enum(['on', 'off'], 'preempt running tasks for more urgent ones: on or off'),
      reserveAfter: optional.quantity(
        'once a large task has waited this long behind smaller ones, keep a worker free for it',
      ),
      localityWait: optional.quantity(
        'how long a task waits for its preferred worker, such as the one with its data, before it runs elsewhere',
      ),
    },
    answer: schedulerSettings,
    run: (compute, { preempt, ...rest }, call) =>
      compute.configure({ ...rest, preempt: preempt && preempt === 'on' }, call),
  }),
  tenant: change({
    http: 'PUT /compute/tenants/{name}',
    summary: "set a tenant's scheduling weight, and its guaranteed and maximum share of the worker pool",
    input: {
      name: text(256).describe('name of the tenant'),
      weight: optional.number('relative weight of the tenant under the fair policy (default 1)'),
      guaranteed: optional.number('guaranteed share of the pool under the capacity policy, from 0 to 1'),
      max: optional.number('maximum share of the worker pool that the tenant may use, from 0 to 1'),
    },
    answer: schedulerSettings,
    run: (compute, { name, ...rules }, call) => compute.configure({ tenants: { [name]: rules } }, call),
  }),
}
