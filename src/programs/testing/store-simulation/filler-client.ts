import { isAlthingError } from '../../../core/contracts/errors.ts'
import { minQuotaBytes } from '../../../cluster/store/store-admission.ts'
import type { ClientContext, ClientProgram } from './client-process.ts'
import { attempt, think } from '../../../testing/store-simulation/client-calls.ts'

/** The size of each value. A few of them fill the smallest allowed quota. */
const fillBytes = 1_000_000
/** The keys are overwritten in turn, since older revisions count against the quota too. */
const fillKeys = 24
const maxPuts = 2 * Math.ceil(minQuotaBytes / fillBytes)

/** A client that fills the store until writes are refused, then frees space, and tries to write again. */
export const runFiller: ClientProgram = async (context) => {
  while (!context.isStopping()) {
    if (await fill(context)) {
      context.counts.quotaHit++
      await makeRoom(context)
      if ((await put(context, 'f/0')) === 'done') context.counts.quotaFreed++
    }
    await think(context, 1_000)
  }
  await makeRoom(context)
}

/** Resolves with whether the store has refused a write for lack of space. */
async function fill(context: ClientContext): Promise<boolean> {
  for (let i = 0; i < maxPuts && !context.isStopping(); i++) {
    const answer = await put(context, `f/${i % fillKeys}`)
    if (answer === 'refused') return true
  }
  return false
}

async function put({ store }: ClientContext, key: string): Promise<'done' | 'refused' | 'failed'> {
  try {
    await store.txn({ then: [{ op: 'put', key, value: new Uint8Array(fillBytes) }] })
    return 'done'
  } catch (error) {
    return isAlthingError(error, 'no-space') ? 'refused' : 'failed'
  }
}

/** A full store still accepts deletes, and the compaction that frees their space. */
async function makeRoom(context: ClientContext): Promise<void> {
  const { store } = context
  await attempt(context, async () => {
    const { revision } = await store.txn({ then: [{ op: 'delete', key: 'f/', end: 'f0' }] })
    await store.compact(revision)
  }, ['compacted'])
}
