// Decides, for all processes of a store, whether jobs are in their tables or in store keys. This key holds the stage:
//
// absent -(no tables)-> asked -(still no tables)-> keys -(tables, and no job active)-> moving -> absent
//
// A process that sees the tables reads the key afterwards, and one that writes `asked` looks for the tables
// afterwards. So at least one of them notices the other. Each transaction on jobs in keys requires that the key is
// unchanged. Any process that finds `moving` continues the move.
import { sum } from '../../../../core/base/sum.ts'
import { deleteKey, isPresent, putJson, recordIn, writtenAt } from '../../../../core/block/key-operations.ts'
import { isAlthingError, refusal } from '../../../../core/contracts/errors.ts'
import type { JobStore } from '../../../../core/contracts/job-store.ts'
import type { SqlJobStore } from '../../../../core/contracts/sql-jobs.ts'
import type { KeyValue, Store } from '../../../../core/contracts/store.ts'
import { jobKeyPattern } from '../../../../engines/postgres/key-bounds.ts'
import type { PostgresAccess } from '../../../../engines/postgres/open-postgres-store.ts'
import { prefixOf } from '../../model/layout.ts'
import { copyOfQueue, deleteModelKeys } from '../queue-copy.ts'
import { clientEvaluator, StoreJobs } from '../store/store-jobs.ts'
import { JobCalls } from './job-calls.ts'
import { jobSchema } from './job-schema.ts'
import { openPostgresJobs } from './postgres-jobs.ts'

export const homeKey = '/althing/queue-home'

type Stage = 'asked' | 'keys' | 'moving' | undefined

// Advances the stage as far as it can. Returns the job store on the tables, or else the revision of the key that says
// `keys`. That is 0 if no job is stored yet, and the caller will not write one.
export async function findHome(access: PostgresAccess, { willWrite = false }): Promise<SqlJobStore | number> {
  const { store } = access
  const read = async (): Promise<KeyValue | undefined> => (await store.range({ key: homeKey })).kvs[0]
  let tables = await openTables(access)
  try {
    // One call tries to start the move only once.
    for (let mayMove = true; ;) {
      let kv = await read()
      if (tables === undefined) {
        tables = await openTables(access)
        if (tables !== undefined) kv = await read()
      }
      const stage = kv && recordIn<Stage>(kv)
      const revision = kv?.modRevision ?? 0
      let next: Stage
      if (tables === undefined) {
        if (stage === 'keys') return revision
        if (!willWrite) return 0
        next = stage === undefined ? 'asked' : 'keys'
      } else if (stage === undefined) return tables
      else if (stage === 'keys') {
        if (!mayMove || (await hasActiveJobs(jobsInKeys(access))))
          return await tables.close().then(() => revision)
        mayMove = false
        next = 'moving'
      } else if (stage === 'moving') next = await move(access, tables, revision)
      await store.txn({
        compare: [writtenAt(homeKey, revision)],
        then: [next ? putJson(homeKey, next) : deleteKey(homeKey)],
      })
    }
  } catch (error) {
    await tables?.close()
    throw error
  }
}

/** Returns `undefined` if the tables are missing, and this process may not create them. */
async function openTables(access: PostgresAccess): Promise<SqlJobStore | undefined> {
  try {
    return await openPostgresJobs(access)
  } catch (error) {
    const isDenied = isAlthingError(error, 'incompatible-peer') || isAlthingError(error, 'permission-denied')
    if (!isDenied || access.needsTables === true) throw error
  }
  const calls = new JobCalls(access, JSON)
  const isMissing = await calls
    .select('to_regclass($1) is null', [`${calls.schema}.${jobSchema.table}`])
    .finally(() => calls.close())
  return isMissing === true ? undefined : await openPostgresJobs(access)
}

/** An active job prevents the move, because its delivery cannot be copied and it would run twice. */
async function hasActiveJobs(jobs: JobStore): Promise<boolean> {
  for (const queue of await jobs.queues()) if ((await jobs.status(queue)).counts.active > 0) return true
  return false
}

/** Copies all queues to the tables. Resolves with the next stage. */
async function move(access: PostgresAccess, tables: JobStore, revision: number): Promise<Stage> {
  const from = jobsInKeys(access)
  if (await hasActiveJobs(from)) return 'keys'
  for (const queue of await from.queues()) {
    const compare = [writtenAt(homeKey, revision), isPresent(`${prefixOf(queue)}head`)]
    for await (const command of copyOfQueue(from, queue)) {
      // The step is refused with `job` if another process has copied these jobs, which is fine.
      const [reply] = await tables.run([{ commands: [command], txn: { compare, then: [] } }])
      if (reply?.refused === 'error') throw reply.error
      if (reply?.refused === 'compare') break
    }
    const inKeys = sum(Object.values((await from.status(queue)).counts))
    const copied = sum(Object.values((await tables.status(queue)).counts))
    const message = `only ${copied} of the ${inKeys} jobs of the queue ${queue} were copied to the PostgreSQL job tables`
    // If the conditions fail, another process has finished this queue, and its jobs may have run since.
    if (copied < inKeys && (await access.store.txn({ compare })).succeeded) throw refusal('corrupt', message)
    await access.store.txn({ compare, then: deleteModelKeys(queue) })
  }
  return undefined
}

export const hasMoved = (error: unknown): boolean =>
  isAlthingError(error) && error.details?.['key'] === homeKey

/** Opens the jobs in store keys. With `revision`, calls fail once `homeKey` has changed: see {@link hasMoved}. */
export function jobsInKeys({ store, world }: PostgresAccess, revision?: () => number): JobStore {
  // Skips the empty keys that the server emulates for jobs in the tables.
  const isStored = ({ key, value }: KeyValue): boolean => value.length > 0 || !jobKeyPattern.test(key)
  const txn: Store['txn'] = async ({ compare = [], then }, options) => {
    const guard = revision === undefined ? [] : [writtenAt(homeKey, revision())]
    const reply = await store.txn({ compare: [...compare, ...guard], then }, options)
    // A read has no conditions but the guard, and gets this error. A write whose conditions fail is followed by a read.
    if (!reply.succeeded && compare.length === 0)
      throw refusal('unavailable', 'jobs are being migrated to their PostgreSQL tables; retry shortly', {
        key: homeKey,
      })
    const replies = reply.replies.map((each) =>
      each.op === 'range' ? { ...each, kvs: each.kvs.filter(isStored) } : each,
    )
    return { ...reply, replies }
  }
  const range: Store['range'] = async (request, options) => {
    const reply = await store.range(request, options)
    return { ...reply, kvs: reply.kvs.filter(isStored) }
  }
  return new StoreJobs(store, world, clientEvaluator({ capabilities: store.capabilities, txn, range }, world))
}
