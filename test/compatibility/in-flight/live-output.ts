import assert from 'node:assert/strict'
import { eventually } from '../../processes/support/eventually.ts'
import { awkwardKeys, type Scenario } from './scenario.ts'

const retained = { retention: '1h' } as const
/** Large enough that the older ones leave the stream's head for pages of their own. */
const chunks = awkwardKeys.map((key) => key.padEnd(8_000, '.'))

/** The notes are the position of a client that has seen the first chunk. */
export const liveOutput: Scenario<string> = {
  async begin({ bus }) {
    const live = bus.live('answer/größe', retained)
    const positions: string[] = []
    await live.produce({}, (output) => output.write('replaced'), { end: false })
    await live.produce(
      {},
      async (output) => {
        for (const chunk of chunks) {
          output.write(chunk)
          const stored = async () => {
            const snapshot = await live.read()
            return snapshot?.chunks.at(-1) === chunk ? snapshot.id : undefined
          }
          positions.push(await eventually('the chunk is stored', stored))
        }
      },
      { end: false },
    )
    return positions[0] as string
  },
  async resume({ bus }, after) {
    const live = bus.live('answer/größe', retained)
    const found = await live.read()
    assert.deepEqual([found?.state, found?.attempt, found?.chunks], ['open', 2, chunks])
    await live.end()
    const rest: string[] = []
    for await (const event of live.follow({ after }))
      rest.push(event.type === 'chunk' ? event.data : event.type)
    assert.deepEqual(rest, [...chunks.slice(1), 'end'])
  },
}

export const liveParts: Scenario = {
  async begin({ bus }) {
    for (const append of ['plan', 'search'])
      await bus.live('parts', retained).produce({}, (output) => output.write(`old ${append}`), { append })
  },
  async resume({ bus }) {
    const live = bus.live('parts', retained)
    assert.deepEqual((await live.read())?.chunks, ['old plan', 'old search'])
    await live.produce({}, (output) => output.write('new search'), { append: 'search' })
    assert.deepEqual((await live.read())?.chunks, ['old plan', 'new search'])
  },
}

const deltas = awkwardKeys.map((key) => ({ type: 'text-delta', id: 't', delta: key.padEnd(100, '"') }))

/** The first part becomes a page of groups, and the second stays in the head. */
export const liveDeltas: Scenario = {
  async begin({ bus }) {
    const live = bus.live<object>('deltas', retained)
    for (const append of ['first', 'second'])
      await live.produce({}, ({ write }) => deltas.forEach(write), { append })
  },
  async resume({ bus }) {
    const live = bus.live<object>('deltas', retained)
    await live.produce({}, ({ write }) => write({}), { append: 'third' })
    assert.deepEqual((await live.read())?.chunks, [...deltas, ...deltas, {}])
  },
}
