import type { Althing } from 'althing'
import type { Figure } from '../figure.ts'
import { spreadOf } from '../statistics.ts'
import { message } from './counters.ts'

const longCount = 100_000
const fillCount = 100
const samplesPerRound = 20

function openChats({ actors }: Althing) {
  return actors.open('chats', {
    partitions: 1,
    state: {},
    methods: {
      append: (self, count: number) =>
        self.list('messages').push(...Array.from({ length: count }, () => message)),
      recent: (self) => self.list('messages').slice(-10),
      length: (self) => self.list('messages').length(),
    },
  })
}

/** Waking and appending with 100,000 messages ("ours") beside ten ("peer"). Each sample has a new host and a new short chat. */
export async function measureHistory(althing: Althing, rounds: number): Promise<Figure[]> {
  const chats = openChats(althing)
  let host = await chats.host()
  for (let count = 0; count < longCount; count += fillCount) await chats.call('long', 'append', fillCount)
  const steps = [
    { name: 'wake and read the last ten', call: (id: string) => chats.call(id, 'recent') },
    { name: 'append one', call: (id: string) => chats.call(id, 'append', 1) },
  ].map((step) => ({ ...step, long: [] as number[], short: [] as number[] }))
  const samples = rounds * samplesPerRound
  for (let sample = 0; sample < samples; sample++) {
    const ids = { long: 'long', short: `short-${sample}` }
    await chats.call(ids.short, 'append', 10)
    await host.close()
    host = await chats.host()
    // The first call waits for the partition.
    await chats.call('other', 'append', 1)
    for (const step of steps)
      for (const size of sample % 2 === 0 ? (['long', 'short'] as const) : (['short', 'long'] as const)) {
        const startMs = performance.now()
        await step.call(ids[size])
        step[size].push(1_000 * (performance.now() - startMs))
      }
  }
  const length = await chats.call('long', 'length')
  if (length !== longCount + samples) throw new Error(`the long chat has ${length} messages`)
  const medians = (times: number[]): number[] =>
    Array.from({ length: rounds }, () => spreadOf(times.splice(0, samplesPerRound)).median)
  return steps.map(({ name, long, short }) => ({
    name: `${name}: 100,000 messages / ten`,
    unit: 'µs',
    better: 'less',
    ours: medians(long),
    peer: medians(short),
    goal: { must: 0.5 },
  }))
}
