import { textFromBytes } from '../../../core/base/bytes.ts'
import { asAlthingError } from '../../../core/contracts/errors.ts'
import { nodeConsistency, type Store } from '../../../core/contracts/store.ts'
import { RecordedCalls } from '../../../testing/history/recorded-calls.ts'
import type { WriteAnswer } from '../../../testing/invariants/answers.ts'
import type { ClientContext } from './client-process.ts'

type OpenWrite = { -readonly [Field in keyof WriteAnswer]: WriteAnswer[Field] }
type ObservedStore = Pick<Store, 'range' | 'txn'>

/** Wraps the client's store, and records each call with its times and its answer, for the invariants. */
export function observedStore(
  { store, observations: { answers }, nowMs }: ClientContext,
  client: string,
): ObservedStore {
  return {
    async range(range, options = {}) {
      const calledAt = nowMs()
      const reply = await store.range(range, options)
      const { revision, kvs } = reply
      const consistency = nodeConsistency(options)
      const head = { kind: 'read', client, calledAt, returnedAt: nowMs() } as const
      answers.push({ ...head, consistency, range, revision, kvs })
      return reply
    },
    async txn(request, options) {
      const calledAt = nowMs()
      const puts = (request.then ?? []).filter((operation) => operation.op === 'put')
      if (puts.length === 0) {
        const reply = await store.txn(request, options)
        const { revision } = reply
        answers.push({ kind: 'revision', client, calledAt, returnedAt: nowMs(), revision })
        return reply
      }
      // It is recorded before the call, so a client that dies meanwhile leaves an unknown outcome.
      const answer: OpenWrite = {
        kind: 'write',
        client,
        calledAt,
        returnedAt: Number.POSITIVE_INFINITY,
        values: new Map(puts.map(({ key, value }) => [key, textFromBytes(value)])),
        outcome: 'unknown',
      }
      answers.push(answer)
      try {
        const reply = await store.txn(request, options)
        answer.returnedAt = nowMs()
        answer.outcome = reply.succeeded ? 'acknowledged' : 'refused'
        answer.revision = reply.revision
        return reply
      } catch (error) {
        if (asAlthingError(error).outcome === 'none') answer.outcome = 'none'
        throw error
      }
    },
  }
}

/** Returns calls on that store which are also recorded in the histories for the linearizability check. */
export function recordedCalls(context: ClientContext, name: string, store: ObservedStore): RecordedCalls {
  let count = 0
  const { paddingBytes } = context.configuration
  return new RecordedCalls({
    store,
    histories: context.observations,
    name,
    nextValue: () => {
      const value = `${name}-${++count}`
      return paddingBytes > 0 && context.random.chance(0.5) ? value.padEnd(paddingBytes, '.') : value
    },
  })
}
