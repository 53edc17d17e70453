import { open } from 'althing'
import { aggregates, type Flow } from 'althing/streams'
import { temporaryFolder } from '../../test/engines/servers/server-process.ts'
import { startOurs } from '../our-cluster.ts'
import { type AreaResult, formatNumber, formatTable } from '../report.ts'

const sizes = [10_000, 1_000_000, 10_000_000]
const updates = 200_000
const batchSize = 10_000

interface SizeFigures {
  readonly keys: number
  readonly newPerSecond: number
  readonly updatesPerSecond: number
  readonly stateMiB: number
  readonly residentMiB: number
}

/** A count for each key in one instance with its default memory and checkpoints in files: first every key once, then random ones. */
export async function benchStreamSize(print: (text: string) => void): Promise<AreaResult> {
  const node = await startOurs(1)
  const folder = temporaryFolder('stream-size')
  const figures: SizeFigures[] = []
  try {
    const url = `althing://${(await node.target()).addresses.join(',')}`
    for (const keys of sizes) figures.push(await figuresAt(url, folder.path, keys))
  } finally {
    await node.stop()
    folder.remove()
  }
  const head = ['keys', 'new keys a second', 'random updates a second', 'state, MiB', 'most resident, MiB']
  print(
    formatTable(
      head,
      figures.map((each) => Object.values(each).map(formatNumber)),
    ),
  )
  return {
    area: 'stream-size',
    ours: figures.at(-1)?.updatesPerSecond ?? null,
    peer: figures[0]?.updatesPerSecond ?? null,
    ratio: null,
    unit: 'events/s',
    setup: {
      updates,
      figures,
      ours: 'one process, one node, 10 million keys',
      peer: 'the same with 10,000 keys',
    },
  }
}

async function figuresAt(url: string, folder: string, keys: number): Promise<SizeFigures> {
  await using althing = await open(url, { timeout: '60s' })
  const name = `keys${keys}`
  const topic = althing.topics.open<number>(name)
  const build = (flow: Flow) => flow.from(topic).keyBy().aggregate('counts', aggregates.count())
  const instance = async () => (await althing.streams.describe(name)).stages[0]?.instances[0]
  let published = 0
  let residentBytes = 0
  const rateOf = async (count: number, keyOf: (i: number) => number): Promise<number> => {
    for (let from = 0; from < count; from += batchSize)
      await topic.publishMany(
        Array.from({ length: batchSize }, (_, i) => ({ data: 1, key: `user${keyOf(from + i)}` })),
      )
    published += count
    const beganMs = performance.now()
    await using job = await althing.streams.run(name, build, { checkpoints: `file:${folder}` })
    while ((await instance())?.eventsIn !== published) {
      residentBytes = Math.max(residentBytes, process.memoryUsage.rss())
      await Promise.race([job.done, new Promise((resolve) => setTimeout(resolve, 25))])
    }
    return (count * 1_000) / (performance.now() - beganMs)
  }
  // A step without a common factor visits each key once, in no order.
  const newPerSecond = await rateOf(keys, (i) => (i * 7_654_321) % keys)
  const updatesPerSecond = await rateOf(updates, () => Math.floor(Math.random() * keys))
  const stateMiB = ((await instance())?.stateBytes ?? 0) / 2 ** 20
  return { keys, newPerSecond, updatesPerSecond, stateMiB, residentMiB: residentBytes / 2 ** 20 }
}
