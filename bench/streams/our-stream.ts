import { open } from 'althing'
import { aggregates, type Flow } from 'althing/streams'
import type { BenchEvent, BenchResult, StreamDriver, StreamLogic } from './stream-driver.ts'

/** With `isShuffled` the events pass through a topic to their operator, as they must when their messages have other keys. */
export async function openOurStream(
  url: string,
  name: string,
  { kind, spanMs }: StreamLogic,
  isShuffled: boolean,
): Promise<StreamDriver> {
  const althing = await open(url, { timeout: '60s' })
  const { topics, streams } = althing
  const inputs = {
    left: topics.open<BenchEvent>(`${name}-left`),
    right: topics.open<BenchEvent>(`${name}-right`),
  }
  const output = topics.open<BenchResult>(`${name}-results`)
  const all = [inputs.left, inputs.right, output]
  await Promise.all(all.map((topic) => topic.describe()))
  const build = (flow: Flow): void => {
    const [left, right] = [inputs.left, inputs.right].map((topic) =>
      flow
        .from(topic, { time: ({ at }) => at, maxDelay: 0 })
        .keyBy(isShuffled ? ({ key }) => key : undefined),
    )
    if (left === undefined || right === undefined) return
    const results =
      kind === 'window'
        ? left
            .window('counts', { size: spanMs }, aggregates.count())
            .map(({ key, endMs, value }) => ({ key, at: endMs, n: value }))
        : left.join('pairs', right, { within: spanMs }, (a, b) => ({
            key: a.key,
            at: Math.max(a.at, b.at),
            n: 1,
          }))
    results.to(output)
  }
  return {
    publish: (side, events) => inputs[side].publishMany(events.map((data) => ({ data, key: data.key }))),
    catchUp: async () => (await streams.run(name, build, { partitions: 1, until: 'end' })).done,
    follow: async (signal) =>
      (await streams.run(name, build, { partitions: 1, commitEvery: '5ms', signal })).done,
    async results(handle, signal) {
      for await (const { data } of output.read(signal === undefined ? { until: 'end' } : { signal }))
        handle(data)
    },
    async close() {
      await streams.remove(name)
      await Promise.all(all.map((topic) => topic.remove()))
      await althing.close()
    },
  }
}
