// One application host of the soak. It prints the outcome of every call. After a line on stdin it only consumes.
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { hostname } from 'node:os'
import { isAlthingError, open, textCodec } from 'althing'
import type { RecordedClient } from 'althing/testing/history'
import { pause } from '../../processes/support/eventually.ts'
import { openWorkload, print, type WriteKind } from './workload.ts'

const althing = await open(process.env['ALTHING_URL'] ?? '')
const { registers, client, read, work, jobs, messages, lists } = openWorkload(althing)
const stopped = new AbortController()
let lastId = 0

const nextId = (): string => `${hostname()}-${++lastId}`
/** All hosts compete for three names, which change every 20 s. That bounds the checker's search and an actor's state. */
const sharedName = (): string => `${Math.floor(Date.now() / 20_000)}-${randomInt(3)}`

async function repeat(act: () => Promise<unknown>): Promise<void> {
  while (!stopped.signal.aborted) {
    await act().catch((error: unknown) => {
      if (!isAlthingError(error) || !(error.retryable || error.outcome === 'unknown'))
        print({ surprise: String(error) })
    })
    await pause(randomInt(500))
  }
}

async function useRegister(recorded: RecordedClient): Promise<void> {
  const [key, value] = [`/registers/${sharedName()}`, nextId()]
  const item = randomInt(3) === 0 ? undefined : await read(recorded, key)
  if (item === undefined)
    await recorded.perform(
      'write',
      { key, value },
      () => registers.put(key, value),
      () => null,
    )
  else if (randomInt(2) === 0) {
    // Values are unique, so comparing the revision compares the value.
    const swap = () =>
      althing.raw.txn({
        compare: [{ target: 'modRevision', key, op: '=', value: item.modRevision }],
        then: [{ op: 'put', key, value: textCodec.encode(value) }],
      })
    await recorded.perform('cas', { key, value: [item.value, value] }, swap, ({ succeeded }) => succeeded)
  }
  print({ kind: 'store', outcome: 'ok' })
}

async function write(kind: WriteKind, send: (id: string, name: string) => Promise<unknown>): Promise<void> {
  const [id, name] = [nextId(), sharedName()]
  try {
    await send(id, name)
    print({ kind, id, name, outcome: 'ok' })
  } catch (error) {
    print({ kind, id, name, outcome: (isAlthingError(error) && error.outcome) || 'unknown' })
    throw error
  }
}

async function produce(): Promise<void> {
  await Promise.all([
    ...['1', '2'].map(client).map((recorded) => repeat(() => useRegister(recorded))),
    repeat(() => write('job', (id) => jobs.add(id))),
    repeat(() => write('message', (id, key) => messages.publish(id, { key }))),
    repeat(() => write('actor', (id, name) => lists.call(name, 'append', id))),
    once(process.stdin, 'data').then(() => stopped.abort()),
  ])
  print({ event: 'stopped' })
}

async function consume(): Promise<void> {
  for await (const { data } of messages.consume('readers')) print({ consumed: data })
}

await lists.host()
work()
await Promise.all([produce(), consume()])
