import { describe, expect, test } from 'vitest'
import type { AppendRequest } from '../../../core/contracts/log.ts'
import { decodeLogCommand, encodeAppend, setTime } from './commands.ts'
import { maxOpenTransactions, PartitionModel, maxProducers } from './partition-model.ts'

function append(model: PartitionModel, request: Partial<AppendRequest> = {}, timeMs = 0) {
  const bytes = encodeAppend({ records: [{}, {}], ...request })
  setTime(bytes, timeMs)
  return model.apply(decodeLogCommand(bytes))
}

const by = (id: string, sequence = 0, transaction?: number) => ({
  producer: { id, epoch: 0, sequence },
  transaction,
})
const end = (model: PartitionModel, producer: string, outcome: 'commit' | 'abort') =>
  model.apply({ type: 'marker', producer, transaction: 1, outcome })

describe('the model of a partition', () => {
  test('times never fall, although the clock of the next leader is behind', () => {
    const model = new PartitionModel()
    append(model, {}, 1_800_000_000_000)
    expect(append(model, {}, 5)).toEqual({ ok: true, offset: 2, storedAtMs: 1_800_000_000_000 })
  })

  test('readers wait at the oldest open transaction, whichever ends first', () => {
    const model = new PartitionModel()
    append(model)
    append(model, by('a', 0, 1))
    append(model, by('b', 0, 1))
    append(model, by('a', 1, 1))
    end(model, 'b', 'abort')
    expect(model.stable).toBe(2)
    end(model, 'a', 'commit')
    expect(model.stable).toBe(8)
    expect([0, 1, 2, 3, 4, 5, 6, 7].filter((offset) => model.isAborted(offset))).toEqual([4, 5])
  })

  test('an append that arrives after the marker of its transaction does not open it again', () => {
    const model = new PartitionModel()
    end(model, 'a', 'abort')
    expect(append(model, by('a', 0, 1))).toMatchObject({ code: 'stale-token' })
    expect(model.open).toEqual([])
  })

  test('forgets the producer that has been silent longest, but none with an open transaction', () => {
    const model = new PartitionModel()
    append(model, by('open', 0, 1))
    append(model, by('silent'))
    for (let i = 1; i < maxProducers; i++) append(model, by(`p${i}`))
    expect(append(model, by('open', 0, 1))).toEqual({ ok: true, offset: 0 })
    expect(append(model, by('p1'))).toEqual({ ok: true, offset: 4 })
    expect(append(model, by('silent'))).toMatchObject({ offset: 2 * (maxProducers + 1) })
  })

  test('bounds the open transactions', () => {
    const model = new PartitionModel()
    for (let i = 0; i < maxOpenTransactions; i++) append(model, by(`p${i}`, 0, 1))
    expect(append(model, by('more', 0, 1))).toMatchObject({ code: 'overloaded' })
    expect(append(model, by('p0', 1, 1))).toMatchObject({ ok: true })
  })

  test('goes on from a snapshot as it would have without', () => {
    const model = new PartitionModel()
    append(model, by('a', 0, 1), 9)
    append(model, by('b', 0, 1))
    end(model, 'a', 'abort')
    model.apply({ type: 'trim', offset: 1 })
    const copy = new PartitionModel()
    copy.restore(model.snapshot())
    const goOn = (each: PartitionModel) => [
      [append(each, by('b', 0, 1)), append(each, by('b', 1, 1)), append(each, by('a', 1, 1))],
      [each.start, each.stable, each.isAborted(1), end(each, 'b', 'abort'), each.hash()],
    ]
    expect(goOn(copy)).toEqual(goOn(model))
    expect(() => copy.restore([Buffer.from('{"version":2}')])).toThrow('use a newer Althing')
    expect(copy.hash()).toBe(model.hash())
  })
})
