import { expect, test } from 'vitest'
import { decodeCommand } from '../../core/model/codec.ts'
import { StoreModel } from '../../core/model/store-model.ts'
import type { LogWriter, WriteCallback } from './log-writer.ts'
import { SessionCommands } from './session-commands.ts'

test('commands that overtake a late one never exceed the replies that a session keeps', async () => {
  const model = new StoreModel()
  const sent: (() => void)[] = []
  const write = ({ data }: { data: Uint8Array }, done: WriteCallback) => {
    sent.push(() => done(undefined, model.apply(decodeCommand(data)), false))
    return () => 'unknown'
  }
  const commands = new SessionCommands({ write } as unknown as LogWriter, () => 'owner')
  const deliver = async () => {
    for (let next = sent.shift(); next !== undefined; next = sent.shift()) await Promise.resolve().then(next)
  }
  commands.open(() => {})
  await deliver()
  const outcomes: unknown[] = []
  for (let i = 0; i < 10_000; i++)
    commands.submit(
      { type: 'txn', compare: [], then: [{ op: 'delete', key: `/${i}` }], else: [] },
      (error, reply) => outcomes.push(error ?? reply?.ok),
    )
  const late = sent.shift()!
  await deliver()
  late()
  await deliver()
  expect([outcomes.length, new Set(outcomes)]).toEqual([10_000, new Set([true])])
})
