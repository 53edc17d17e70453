import type { Althing } from 'althing'
import type { JobOptions, StreamJob } from 'althing/streams'

/** The job of the stored folders: the numbers of each key, and how many they are after each. */
export function runTotals(
  { streams, topics }: Althing,
  name = 'totals',
  options: JobOptions = {},
): Promise<StreamJob> {
  const seen = {
    initial: () => new Set<number>(),
    add: (numbers: Set<number>, n: number) => numbers.add(n),
    result: ({ size }: Set<number>) => size,
  }
  return streams.run(
    name,
    (flow) =>
      flow
        .from(topics.open<number>('orders'), { idle: '3650d' })
        .keyBy((_, { key }) => key ?? '')
        .aggregate('seen', seen)
        .to(topics.open(name)),
    { partitions: 1, commitEvery: '10ms', ...options },
  )
}
