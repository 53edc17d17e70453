import { knownVersion, type ProcessRecord } from '../../../core/base/version.ts'
import type { CallOptions, Store } from '../../../core/contracts/store.ts'
import { isOfWorkflow, QueueKeys, queuesPrefix } from '../../queues/queue-keys.ts'
import { queueOf } from '../model/run-record.ts'
import { turnQueueOf } from '../storage/run-jobs.ts'
import { anyTime, countedStates, type RunCounts } from '../storage/run-search.ts'
import { statusOf, type WorkflowStatus } from '../model/workflow-status.ts'
import type { HandleParts } from './workflow.ts'
import { storedNames } from '../../../core/messages/stored-names.ts'
import { keysIn } from '../../../core/block/range-pages.ts'
import { recordIn } from '../../../core/block/key-operations.ts'

export interface WorkflowWorker {
  readonly program: string
  /** The process's version of Althing. Absent if it is too old to report one. */
  readonly version?: string | undefined
}

/** A name that has runs or workers. */
export interface DefinitionSummary extends RunCounts {
  /** The kind of one of this name's runs. Absent if it has none. */
  readonly kind?: WorkflowStatus['kind'] | undefined
  /** The processes that work on this name. */
  readonly workers: readonly WorkflowWorker[]
}

type Stored = Omit<DefinitionSummary, 'workers'>

const noRuns = {
  ...Object.fromEntries(countedStates.map((state) => [state, 0])),
  capped: [],
} as unknown as Omit<RunCounts, 'name'>

/** Lists the workflows that have runs or workers, by name. Each costs a few reads, however many runs it has. */
export async function listDefinitions(parts: HandleParts, call: CallOptions): Promise<DefinitionSummary[]> {
  const [stored, queueEnds] = await Promise.all([
    storedDefinitions(parts, call),
    storedNames(parts.store, queuesPrefix + new QueueKeys(queueOf('')).segment, call),
  ])
  const queues = queueEnds.map((end) => queueOf(end))
  const queuesByName = new Map(stored.map(({ name }) => [name, [] as string[]]))
  for (const queue of queues.filter((each) => !each.endsWith(turnQueueOf('')))) {
    const name = nameOfQueue(queue, stored)
    // Other queues under this prefix belong to completion hooks.
    if (!isOfWorkflow(queue) && !stored.some((each) => queueOf(each.name) === queue)) continue
    queuesByName.set(name, [...(queuesByName.get(name) ?? []), queue])
  }
  const definitions = [...queuesByName].map(async ([name, ownQueues]) => {
    const runs = stored.find((each) => each.name === name)
    const workers = await workersOf(parts.store, ownQueues, call)
    return runs === undefined && workers.length === 0 ? [] : [{ name, ...noRuns, ...runs, workers }]
  })
  return (await Promise.all(definitions)).flat().sort((a, b) => (a.name < b.name ? -1 : 1))
}

async function storedDefinitions({ search }: HandleParts, call: CallOptions): Promise<Stored[]> {
  const any = { started: anyTime, matches: () => true, limit: 1 }
  const withKind = async (counts: RunCounts): Promise<Stored> => {
    const [run] = (await search.page({ ...any, name: counts.name }, call)).runs
    return { ...counts, kind: run && statusOf(run.path, run.record).kind }
  }
  return await Promise.all((await search.counts(call)).map(withKind))
}

/** The workflow that a queue belongs to. Only its runs distinguish a choreography's step from a name with a slash. */
function nameOfQueue(queue: string, stored: readonly Stored[]): string {
  const owner =
    stored.find(({ name }) => queue === queueOf(name)) ??
    stored.findLast(({ name, kind }) => kind === 'choreography' && queue.startsWith(queueOf(name, '')))
  return owner?.name ?? queue.slice(queueOf('').length)
}

async function workersOf(
  store: Store,
  queues: readonly string[],
  call: CallOptions,
): Promise<WorkflowWorker[]> {
  const workers = new Map<string, WorkflowWorker>()
  for (const queue of queues)
    for await (const kv of keysIn(store, new QueueKeys(queue).range('members'), call)) {
      const { program, althing } = recordIn<ProcessRecord>(kv)
      workers.set(program, { program, version: knownVersion(althing) ?? undefined })
    }
  return [...workers.values()].sort((a, b) => (a.program < b.program ? -1 : 1))
}
