// The response schemas of the compute operations, for the OpenAPI document.
import { z } from 'zod'
import type { Describes } from '../../core/block/operation.ts'
import { namedObject, optional, whole } from '../../core/block/operation-fields.ts'
import type { ComputeStatus, TaskReport } from './pool-view.ts'
import { failureReasons } from './records.ts'
import { resourceNames } from './resources.ts'
import { reasons } from './scheduling/explain.ts'
import { mismatches } from './scheduling/room.ts'
import { placements, policies } from './scheduling/settings.ts'

const name = z.string()
const names = z.array(name)
const number = z.number()
const amounts = {
  cpu: number.describe('CPU, in thousandths of a core'),
  memory: number.describe('bytes'),
  disk: number.describe('bytes'),
  network: number.describe('network bandwidth, in bytes per second'),
}
const resources = namedObject('Resources', amounts)

const cause = z.record(z.string(), z.unknown()).optional()
const task = {
  id: name,
  name,
  state: z.enum(['waiting', 'running', 'completed', 'failed', 'cancelled']),
  sinceMs: number,
  workers: names.describe('workers on which the task is running, has run, or is about to start'),
  tenant: name.optional(),
  service: name.optional(),
  needs: resources.optional(),
  reason: optional.enum(reasons, 'why the task is waiting'),
  failure: z
    .object({ reason: z.enum(failureReasons), message: name, stack: name.optional(), cause })
    .optional(),
}

const obstacle = z.object({
  worker: name,
  mismatch: z.enum(mismatches).optional(),
  short: z.array(z.object({ resource: z.enum(resourceNames), needed: number, free: number })),
  savedFor: name.optional(),
})

export const taskReport = namedObject('TaskReport', {
  ...task,
  summary: name,
  obstacles: z.array(obstacle),
}) satisfies Describes<TaskReport>

export const schedulerSettings = namedObject('SchedulerSettings', {
  policy: z.enum(policies),
  placement: z.enum(placements),
  preempt: z.boolean(),
  patienceMs: number,
  localityWaitMs: number,
  tenants: z.record(name, z.object({ weight: number, guaranteed: number, most: number }).partial()),
})

const worker = z.object({
  id: name,
  name,
  program: name,
  althing: name.optional(),
  host: name.optional(),
  zone: name.optional(),
  labels: z.record(name, name),
  functions: names,
  commands: names,
  isDraining: z.boolean(),
  running: whole,
  capacity: resources,
  promised: resources,
  alarms: z.array(z.enum([...resourceNames, 'event-loop', 'heap'])),
  measured: z.object({
    use: resources,
    available: z.object({ memory: amounts.memory, disk: amounts.disk }),
    loopDelayMs: number,
    heap: number.describe('fraction of the heap limit that is in use'),
    tasks: z.record(name, z.object({ cpu: amounts.cpu, memory: amounts.memory })),
  }),
})

const stage = z.object({
  name: z.enum(['map', 'reduce']),
  tasks: whole,
  done: whole,
  repeated: whole,
  local: whole.optional(),
  records: whole,
  bytes: whole,
})

export const computeStatus = namedObject('ComputeStatus', {
  settings: schedulerSettings,
  workers: z.array(worker),
  tenants: z.array(z.object({ name, share: number, running: whole, waiting: whole })),
  tasks: z.array(z.object(task)),
  services: z.array(
    z.object({ name, running: whole, wanted: whole, min: whole, max: whole, restarts: whole }),
  ),
  jobs: z.array(z.object({ id: name, name, atMs: number, stages: z.array(stage) })),
}) satisfies Describes<ComputeStatus>
