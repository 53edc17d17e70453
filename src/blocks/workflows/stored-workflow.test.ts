// The sample was recorded from this function, in the middle of its race. Never edit it: later versions must go on from it.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { z } from 'zod'
import { putJson } from '../../core/block/key-operations.ts'
import { testWorkflow } from '../../programs/testing/workflows/test-workflow.ts'
import { keys } from './adapters/keys/run-keys.ts'

const sample = JSON.parse(readFileSync(new URL('./testdata/workflow.json', import.meta.url), 'utf8')) as {
  readonly uuid: string
  readonly keys: Readonly<Record<string, unknown>>
}

test('a stored workflow with pages, mail, a patch and a child goes on', () =>
  testWorkflow(async ({ althing: { transactions, raw } }) => {
    await raw.txn({ then: Object.entries(sample.keys).map(([key, value]) => putJson(key, value)) })
    const child = transactions.open('child', (saga) => saga.waitFor('go'))
    const parent = transactions.open('parent', async (saga, input: string) => {
      const results = [saga.patched('first'), saga.patched('later'), saga.uuid(), input]
      for (let i = 0; i < 15; i++) results.push(await saga.step('count', () => 'ran again'))
      const { value } = await saga.race({ a: saga.child('kid', child, null), b: saga.waitFor('never') })
      return [...results, value, await saga.waitFor('early')]
    })
    expect([await parent.state('1'), await parent.signal('1', 'early', 0, { key: 'k' })]).toEqual([
      'racing',
      false,
    ])
    await child.signal('kid', 'go', 'from the child')
    const counts = Array.from({ length: 15 }, (_, i) => i)
    expect(await parent.result('1')).toEqual([
      true,
      false,
      sample.uuid,
      'größe',
      ...counts,
      'from the child',
      'queued',
    ])
  }))

test('a stored workflow with large values, an error, an update and a waiting next run goes on', () =>
  testWorkflow(async ({ althing: { transactions, raw }, sleep }) => {
    const packed = readFileSync(new URL('./testdata/large-workflow.json', import.meta.url), 'utf8')
    const stored = JSON.parse(
      packed.replace(/<x\*(\d+)>/g, (_, count) => 'x'.repeat(Number(count))),
    ) as object
    await raw.txn({ then: Object.entries(stored).map(([key, value]) => putJson(key, value)) })
    const order = transactions.open('order', async (saga, input: string) => {
      if (input === 'next') return await saga.waitFor('late')
      const code = await saga
        .step('charge', () => 'ran again', { attempts: 1, compensate: () => {} })
        .catch(({ cause }) => cause.code)
      const copy = await saga.step('copy', () => 'ran again')
      await saga.waitFor('go')
      const update = await saga.waitForUpdate('ask')
      await update.reply([code, input.length, copy.length, update.value])
      return null
    })
    await order.signal('1', 'go')
    await sleep('1m')
    expect(await order.update('1', 'ask', 0, { key: 'k' })).toEqual(['declined', 70_000, 140_000, 7])
    expect(await order.result('1')).toBe('carried')
  }))

test('a stored workflow with a secret seed, a raw input and marked signals goes on', () =>
  testWorkflow(async ({ althing: { transactions, raw }, now }) => {
    const run = {
      ...{
        kind: 'saga',
        state: 'running',
        queue: 'transactions/fee',
        atMs: now(),
        keepMs: 60_000,
        steps: [],
      },
      ...{ release: '0.3', defaults: '0.5', setting: '0.7', nonce: 'a'.repeat(32), input: '"1"' },
      ...{ seed: `${'a'.repeat(32)}-${'b'.repeat(32)}`, isInputRaw: true, droppedSignal: 'signal-1' },
    }
    const signals = [{ value: 'null', isInput: true }, { value: '"2"', isInput: true }, { value: '3' }]
    await raw.txn({ then: [putJson(`${keys.open}fee/1`, run), putJson(`${keys.mailboxes}fee/1`, 0)] })
    for (const [i, signal] of signals.entries())
      await raw.txn({ then: [putJson(`${keys.mail}fee/1/signal-${i + 1}`, { signal: 'add', ...signal })] })
    const schema = z.string().transform(Number)
    const fees = transactions.open(
      'fee',
      async (saga, first) => [
        saga.uuid().slice(0, 8),
        first,
        await saga.waitFor('add'),
        await saga.waitFor('add'),
      ],
      { schema, signals: { add: schema } },
    )
    await fees.signal('1', 'add', '4')
    expect(await fees.result('1')).toEqual(['1db736be', 1, 2, 3])
  }))

const storedRun = (name: string, atMs: number) => ({
  ...{ kind: 'saga', queue: `transactions/${name}`, atMs, keepMs: 60_000, checkedFrom: 0 },
  ...{ release: '0.3', defaults: '0.5', setting: '0.7', nonce: 'a'.repeat(32), input: 'null' },
})

test('a stored rollback repeats a parked compensation only if an older release has retried it', () =>
  testWorkflow(async ({ althing: { transactions, raw }, now, sleep }) => {
    const refused = { state: 'open', attempts: 1, failures: 1, error: 'no', isOverdue: true, isParked: true }
    const retried = { state: 'open', attempts: 1, failures: 0, error: 'no', isParked: true }
    const steps = [retried, refused, refused].map((undo, index) => ({
      ...{ name: 'abc'[index], kind: 'step', index, order: index, atMs: now() },
      ...{ state: 'done', attempts: 1, failures: 0, undo },
    }))
    const run = { ...storedRun('refunds', now()), state: 'compensating', error: 'it was cancelled', steps }
    await raw.txn({ then: [putJson(`${keys.open}refunds/1`, run)] })
    const undone: string[] = []
    const refunds = transactions.open('refunds', (saga) =>
      Promise.all(
        ['a', 'b', 'c'].map((name) => saga.step(name, () => {}, { compensate: () => undone.push(name) })),
      ),
    )
    await refunds.skip('1').then(() => sleep('1m'))
    expect([undone, (await refunds.status('1')).parked]).toEqual([['a'], 'b: no'])
  }))

test('a stored workflow with an overtaken handler and a state that was too large goes on', () =>
  testWorkflow(async ({ althing: { transactions, raw }, now, sleep }) => {
    const step = { atMs: now(), attempts: 0, failures: 0 }
    const steps = [
      { ...step, name: 'go', kind: 'wait', index: 0, state: 'open' },
      {
        ...{ ...step, name: 'on signal note', kind: 'wait', index: 1, order: 0, state: 'done' },
        ...{ handles: 'note', keyName: 'signal-1', isOvertaken: true },
      },
      {
        ...step,
        name: 'mail',
        kind: 'step',
        index: 2,
        state: 'open',
        keyName: 'mail-1f',
        dueMs: now() + 90_000,
      },
    ]
    const shared = '{ "error":"the state has 300000 bytes"}'
    const run = { ...storedRun('notes', now()), state: 'running', shared, sharedAt: -1, steps }
    await raw.txn({ then: [putJson(`${keys.open}notes/1`, run)] })
    const notes = transactions.open('notes', async (saga) => {
      const used: string[] = []
      saga.onSignal('note', async () => used.push(await saga.step('mail', ({ key }) => key.slice(32))))
      await saga.waitFor('go')
      used.push(await saga.step('rent', ({ key }) => key.slice(32)))
      return await saga.until('mailed', () => used.length === 2).then(() => used)
    })
    await expect(notes.state('1')).rejects.toThrow('300000 bytes')
    await notes.signal('1', 'go').then(() => sleep('1m'))
    expect(await notes.result('1')).toEqual(['.rent', '.mail-1f'])
  }))
