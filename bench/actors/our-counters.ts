import { type Althing, open } from 'althing'
import { engineTable } from '../engines/engine-table.ts'
import { type CounterSide, note, sideOf } from './counters.ts'

export function openCounters({ actors }: Althing) {
  return actors.open('counters', {
    state: { counter: { count: 0, note } },
    methods: {
      get: (self) => self.state.counter.count,
      add: (self) => {
        const count = self.state.counter.count + 1
        self.set('counter', { count, note })
        return count
      },
    },
  })
}

/** On `file` the callers are in the host. Elsewhere they have a client of their own, and reach the host over TCP. */
export async function startOurCounters(name: 'file' | 'cluster' | 'redis'): Promise<CounterSide> {
  const engine = await engineTable[name].start()
  const hosting = await open(engine.url)
  const calling = name === 'file' ? hosting : await open(engine.url)
  const hosted = openCounters(hosting)
  await hosted.host()
  const counters = name === 'file' ? hosted : openCounters(calling)
  return sideOf(
    engine.description,
    (id, method) => counters.call(id, method),
    async () => {
      await calling.close()
      await hosting.close()
      await engine.stop()
    },
  )
}
