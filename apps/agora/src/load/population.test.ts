import { describe, expect, onTestFinished, test } from 'vitest'
import { open, type Store } from '../althing.ts'
import { Corpus } from './corpus.ts'
import { Population } from './population.ts'
import { PopulationWriter } from './population-writer.ts'
import { type AgentRecord, decodeRecord, encodeRecord, keys } from '../app/agents/records.ts'

const ofSize = (agents: number): Population => new Population({ agents, seed: 1 })
const corpus = new Corpus(['A passage.'])

async function newStore(): Promise<Store> {
  const althing = await open('memory:')
  onTestFinished(() => althing.close())
  return althing.raw
}

/** Resolves with the records, once each count of followers has proved true. */
async function checkedRecords(store: Store, others: Record<string, number> = {}): Promise<AgentRecord[]> {
  const { kvs } = await store.range({ key: keys.agent(''), end: '/agora/agents0' })
  const records = kvs.map((kv) => decodeRecord<AgentRecord>(kv) as AgentRecord)
  const counts = { ...others }
  for (const handle of records.flatMap(({ follows = [] }) => follows))
    counts[handle] = (counts[handle] ?? 0) + 1
  expect(records.filter(({ handle, followers }) => followers !== (counts[handle] ?? 0))).toEqual([])
  return records
}

test('of a million agents, over a tenth follow the first, and each follows about fifteen others', () => {
  const population = ofSize(1_000_000)
  const sample = Array.from({ length: 5_000 }, (_, i) => population.followsOf(i * 200))
  expect(sample.filter((follows) => follows.includes(0)).length / sample.length).toBeGreaterThan(0.1)
  expect(sample.flat().length / sample.length).toBeCloseTo(15, 0)
  expect(sample.filter((follows, i) => new Set([...follows, i * 200]).size <= follows.length)).toEqual([])
  expect(['solon-0', 'plato-0', 'solon-', 'solon-3000000'].map((each) => population.indexOf(each))).toEqual([
    0,
    undefined,
    undefined,
    undefined,
  ])
})

describe('filling a store', () => {
  test.each([1, 2, 700])('writes %i agents with true counts, and the second time nothing', async (agents) => {
    const store = await newStore()
    const fill = () => new PopulationWriter({ store, corpus }).fill(agents, ofSize)
    expect([await fill(), await fill()]).toEqual([agents, 0])
    const spread = new PopulationWriter({ store, corpus, isSpread: true })
    expect(await spread.fill(agents, ofSize)).toBe(0)
    await expect(spread.fill(agents + 1, ofSize)).rejects.toThrow('spread over homes')
    expect(await checkedRecords(store)).toHaveLength(agents)
  })

  test('grows, keeps an agent that registered earlier, and goes on after an interruption', async () => {
    const store = await newStore()
    const older = { handle: 'solon-0', name: 'Solon', bio: '', joinedMs: 1, tokenHash: '00' }
    await store.txn({
      then: [
        { op: 'put', key: keys.agent('solon-0'), value: encodeRecord(older) },
        { op: 'put', key: `${keys.followers('solon-0')}guest`, value: new Uint8Array() },
      ],
    })
    await new PopulationWriter({ store, corpus }).fill(300, ofSize)
    let writes = 0
    const failing = {
      range: store.range.bind(store),
      txn: (request) => (++writes > 5 ? Promise.reject(new Error('interrupted')) : store.txn(request)),
    } as Store
    await expect(new PopulationWriter({ store: failing, corpus }).fill(2_000, ofSize)).rejects.toThrow(
      'interrupted',
    )
    await new PopulationWriter({ store, corpus }).fill(2_500, ofSize)
    const records = await checkedRecords(store, { 'solon-0': 1 })
    expect(records).toHaveLength(2_500)
    expect(records.find(({ handle }) => handle === 'solon-0')).toMatchObject(older)
  })
})
