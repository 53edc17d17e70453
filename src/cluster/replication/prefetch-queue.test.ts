import { expect, test } from 'vitest'
import {
  type Bench,
  lead,
  settle,
  TextModel,
  winElection,
  withGroup,
  withMember,
} from './group-shell.test-support.ts'

function slowModel() {
  const reads: (() => void)[] = []
  const prefetch = () => new Promise<void>((resolve) => reads.push(resolve))
  const model = Object.assign(new TextModel(), { prefetch })
  return { reads, model, options: { model, slicesReplay: true } }
}

async function commit({ propose, turn, storage }: Bench, text: string) {
  const results = propose(text)
  await turn()
  await storage.drain()
  return results
}

test('entries wait for their reads, keep their order, and hold back a later read barrier', async () => {
  const { reads, model, options } = slowModel()
  await withGroup(async (bench) => {
    await lead(bench)
    const results = [await commit(bench, 'a'), await commit(bench, 'b')]
    const seen: string[] = []
    bench.group.readBarrier(() => seen.push(model.applied.join()))
    await bench.turn()
    reads[1]?.()
    await settle()
    expect([model.applied, seen]).toEqual([[], []])
    reads[0]?.()
    await settle()
    expect(results.flat()).toMatchObject([{ reply: 'A' }, { reply: 'B' }])
    expect(seen).toEqual(['a,b'])
  }, options)
})

test('a backlog is applied without waiting', async () => {
  const { model, options } = slowModel()
  await withGroup(async (bench) => {
    await lead(bench)
    for (const letter of 'abcdef') await commit(bench, letter.repeat(1_000_000))
    expect(model.applied.map(([letter]) => letter)).toEqual(['a', 'b'])
  }, options)
})

test('a leader that steps down still answers what it has committed', async () => {
  const { options } = slowModel()
  await withMember(async (bench, { receive }) => {
    const acknowledge = (matchIndex: number, term = 1) =>
      receive({
        type: 'appendEntriesReply',
        from: 2,
        to: 1,
        term,
        success: true,
        matchIndex,
        round: 0,
        rejectedIndex: 0,
        conflictTerm: 0,
        conflictIndex: 0,
      })
    await winElection(bench, receive)
    await bench.storage.drain()
    acknowledge(1)
    const results = await commit(bench, 'a')
    acknowledge(2)
    expect(results).toEqual([])
    acknowledge(2, 2)
    expect(bench.group.role).toBe('follower')
    expect(results).toMatchObject([{ ok: true, reply: 'A' }])
  }, options)
})
