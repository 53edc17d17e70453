import { hostname } from 'node:os'
import { type Althing, textCodec } from 'althing'
import { HistoryRecorder, type RecordedClient } from 'althing/testing/history'

export const writeKinds = ['job', 'message', 'actor'] as const
export type WriteKind = (typeof writeKinds)[number]

export const donePrefix = '/done/'

export const print = (event: object): void => void process.stdout.write(`${JSON.stringify(event)}\n`)

/** The blocks that the applications and the auditor share. */
export function openWorkload(althing: Althing) {
  const registers = althing.store.as(textCodec)
  // All namespaces share the kernel's monotonic clock. Microseconds keep the times whole.
  const clock = { monotonicMs: () => Number(process.hrtime.bigint() / 1_000n) }
  const recorder = new HistoryRecorder(clock, { sink: (history) => print({ history }), maxCalls: Infinity })
  const jobs = althing.queues.open<string>('jobs')
  return {
    registers,
    client: (name: string) => recorder.client(`${hostname()}/${name}`),
    read: (client: RecordedClient, key: string) =>
      client.perform(
        'read',
        { key },
        () => registers.get(key),
        (item) => item?.value ?? null,
      ),
    jobs,
    work: () =>
      jobs.process((job) => job.atEnd([{ op: 'put', key: donePrefix + job.data, value: new Uint8Array() }]), {
        concurrency: 4,
      }),
    messages: althing.topics.open<string>('messages', { partitions: 3 }),
    lists: althing.actors.open('lists', {
      state: { ids: [] as string[] },
      methods: {
        append: (self, id: string) => self.set('ids', [...self.state.ids, id]),
        read: (self) => self.state.ids,
      },
    }),
  }
}
