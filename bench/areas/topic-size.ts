import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { bytesCodec, open } from 'althing'
import type { Topic } from 'althing/messaging'
import type { Cluster } from '../cluster.ts'
import { type Figure, headlineOf, reportOf, tableOfFigures } from '../figure.ts'
import type { BenchOptions } from '../options.ts'
import { startOurs } from '../our-cluster.ts'
import { type AreaResult, formatTable } from '../report.ts'
import { residentMebibytes } from '../scale/server-usage.ts'
import { rounded, spreadOf } from '../statistics.ts'

const messages = 10_000_000
/** Ten million of them are 10 GiB. */
const data = Buffer.alloc(1_074, 'x')
const batch = Array.from({ length: 100 }, () => ({ data }))
const lateReader = fileURLToPath(new URL('../topics/late-reader-process.js', import.meta.url))

/** One node with ten million messages in one partition: its memory, its restart, and what a reader from the start costs a producer and a reader at the end. */
export async function benchTopicSize(
  options: BenchOptions,
  print: (text: string) => void,
): Promise<AreaResult> {
  const cluster = await startOurs(1)
  try {
    const url = `althing://${(await cluster.target()).addresses.join(',')}`
    await using althing = await open(url, { timeout: '120s' })
    const topic = althing.topics.open('size', { partitions: 1, codec: bytesCodec })
    const residentMiB = await fill(topic, cluster)
    print(
      formatTable(
        ['messages', 'resident MiB'],
        residentMiB.map((mib, i) => [`${i + 1} million`, `${mib}`]),
      ),
    )
    await cluster.kill(0)
    const killedMs = performance.now()
    await Promise.all([cluster.restart(0), topic.publish(data)])
    const restartMs = Math.round(performance.now() - killedMs)
    print(`from kill -9 to the first acknowledged message: ${restartMs} ms`)
    const { figure, lateMiBs } = await besideLateReader(topic, url, options)
    print(`${tableOfFigures([figure])}\nthe reader from the start meanwhile: ${lateMiBs} MiB/s`)
    return {
      area: 'topic-size',
      ...headlineOf(figure),
      setup: {
        messages,
        residentMiB,
        restartMs,
        lateMiBs,
        figures: [reportOf(figure)],
        ours: 'one node, a producer and a reader at the end, beside a reader 10 GiB behind',
        peer: 'the same without that reader',
      },
    }
  } finally {
    await cluster.stop()
  }
}

/** Resolves with the node's memory after each million. */
async function fill(topic: Topic<Uint8Array>, { pids }: Cluster): Promise<number[]> {
  const residentMiB: number[] = []
  for (let million = 0; million < messages / 1e6; million++) {
    let left = 1e6 / batch.length
    await publishWhile(topic, () => left-- > 0)
    residentMiB.push(Math.round(residentMebibytes(pids)))
  }
  return residentMiB
}

async function besideLateReader(
  topic: Topic<Uint8Array>,
  url: string,
  { rounds, seconds }: BenchOptions,
): Promise<{ readonly figure: Figure; readonly lateMiBs: number }> {
  const rates = { with: [] as number[], without: [] as number[] }
  const late: number[] = []
  await liveRate(topic, seconds)
  for (let turn = 0; turn < 2 * rounds; turn++) {
    // Without, with, with, without: a drift of the machine hits both alike.
    if (turn % 4 === 0 || turn % 4 === 3) {
      rates.without.push(await liveRate(topic, seconds))
      continue
    }
    // Each time at another place, so that no read finds what the one before has brought into memory.
    const reader = fork(lateReader, [url, String((turn * 200_000) % 2_000_000)])
    try {
      await once(reader, 'message')
      const before = await bytesReadBy(reader)
      rates.with.push(await liveRate(topic, seconds))
      late.push(((await bytesReadBy(reader)) - before) / 2 ** 20 / seconds)
    } finally {
      reader.kill('SIGKILL')
    }
  }
  const name = 'published and read at the end: with / without a reader from the start'
  return {
    figure: {
      name,
      unit: 'messages/s',
      better: 'more',
      ours: rates.with,
      peer: rates.without,
      goal: { must: 0.9 },
    },
    lateMiBs: rounded(spreadOf(late).median),
  }
}

/** Messages a second that a producer publishes as fast as it can, and that a reader at the end gets. */
async function liveRate(topic: Topic<Uint8Array>, seconds: number): Promise<number> {
  const { offset } = await topic.publish(data)
  const signal = AbortSignal.timeout(1_000 * seconds)
  const publishing = publishWhile(topic, () => !signal.aborted)
  let count = 0
  for await (const _ of topic.read({ from: { offsets: { 0: offset ?? 0 } }, signal })) count++
  await publishing
  return count / seconds
}

async function publishWhile(topic: Topic<Uint8Array>, goesOn: () => boolean): Promise<void> {
  const loop = async (): Promise<void> => {
    while (goesOn()) await topic.publishMany(batch)
  }
  await Promise.all(Array.from({ length: 8 }, loop))
}

async function bytesReadBy(reader: ChildProcess): Promise<number> {
  reader.send('how many')
  const [bytes] = (await once(reader, 'message')) as [number]
  return bytes
}
