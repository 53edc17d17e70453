import { AsyncLocalStorage } from 'node:async_hooks'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { setImmediate as nextTurn } from 'node:timers/promises'
import * as fc from 'fast-check'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { detached } from '../../src/core/base/async-context.ts'
import {
  currentOperation,
  operationsChannel,
  type TracedOperation,
  traceOperation,
} from '../../src/core/contracts/tracing.ts'
import { currentScope, withinScope } from '../../src/core/block/call-scope.ts'
import { NodeTimers } from '../../src/world/timers.ts'
import { waitFor } from '../levels/wait-for.ts'
import { callbacks, openWith } from './callbacks.ts'

const user = new AsyncLocalStorage<string>()
afterAll(() => user.disable())

/** The callers' deadlines and signals, each with its caller. */
const owners = new Map<unknown, string>()

function as<T>(caller: string, work: () => T): T {
  const scope = {
    deadlineMs: 1e15 + owners.size,
    signal: new AbortController().signal,
    retriesLeft: Infinity,
  }
  owners.set(scope.deadlineMs, caller).set(scope.signal, caller)
  return user.run(caller, () =>
    withinScope(scope, () => traceOperation({ name: 'request', subject: caller }, work)),
  )
}

function requestOf(operation: TracedOperation | undefined): string | undefined {
  return operation?.name === 'request' ? operation.subject : operation && requestOf(operation.cause)
}

function whoseContext() {
  const { deadlineMs, signal } = currentScope() ?? {}
  return {
    user: user.getStore(),
    trace: requestOf(currentOperation()),
    deadline: owners.get(deadlineMs),
    signal: owners.get(signal),
  }
}

/** For each caller, the turns of the event loop before its call. */
const arrivals = fc.array(fc.nat(3), { minLength: 2, maxLength: 5 })

test.each(Object.entries(callbacks))("%s never runs in another caller's context", async (_, callback) => {
  const listener = (): void => {}
  subscribe(operationsChannel, listener)
  onTestFinished(() => void unsubscribe(operationsChannel, listener))
  const property = fc.property(arrivals, async (turns) => {
    const althing = await as('opener', () => openWith(() => ({})))
    const seen: [string, ReturnType<typeof whoseContext>][] = []
    const trigger = await as('starter', () =>
      callback.start(althing, 'orders', (caller) => void seen.push([caller, whoseContext()])),
    )
    const calls = turns.map((count, i) =>
      as(`caller${i}`, async () => {
        for (let turn = 0; turn < count; turn++) await nextTurn()
        await trigger(`caller${i}`)
        expect(new Set(Object.values(whoseContext()))).toEqual(new Set([`caller${i}`]))
      }),
    )
    await Promise.all(calls)
    await waitFor(() => expect(new Set(seen.map(([caller]) => caller)).size).toBe(turns.length))
    for (const [caller, context] of seen) {
      const values = callback.keeps && { user: caller, trace: caller }
      expect(context).toEqual({
        ...values,
        ...(callback.keeps === 'all' && { deadline: caller, signal: caller }),
      })
    }
  })
  await fc.assert(property, { numRuns: 3, endOnFailure: true })
})

test('detached work leaves nothing behind for the next', () => {
  detached(() => user.enterWith('ines'))
  expect(detached(() => user.getStore())).toBeUndefined()
  expect(detached(() => user.run('olaf', () => detached(() => user.getStore())))).toBeUndefined()
})

test('detached work has nothing of a request that imported the library', async () => {
  const path = '../../src/core/base/async-context.ts?in-a-request'
  const copy = (await user.run('ines', () => import(path))) as { detached: typeof detached }
  expect(copy.detached(() => user.getStore())).toBeUndefined()
})

test("a timer that fires early keeps its context when another caller's timer runs it", async () => {
  const times = [0, 0.1, 0.95]
  const timers = new NodeTimers({ monotonicMs: () => times.shift() ?? 1.2, wallMs: () => 0 })
  const seen: unknown[] = []
  for (const name of ['ines', 'olaf']) user.run(name, () => timers.after(1, () => seen.push(user.getStore())))
  await waitFor(() => expect(seen).toEqual(['ines', 'olaf']))
})
