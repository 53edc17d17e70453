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
