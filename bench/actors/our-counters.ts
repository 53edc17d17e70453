import { fileURLToPath } from 'node:url'
import { open } from 'althing'
import { reservePorts } from '../../test/engines/servers/reserve-ports.ts'
import { ServerProcess } from '../../test/engines/servers/server-process.ts'
import { engineTable } from '../engines/engine-table.ts'
import { openCounters } from './counter-actors.ts'
import { type Counted, type CounterSide, sideOf } from './counters.ts'
import { startHttpSide } from './http-side.ts'

const program = fileURLToPath(new URL('./counter-host.js', import.meta.url))

/** A host on PostgreSQL, in a process of its own. The callers reach it over TCP. */
export async function startRemoteCounters(): Promise<CounterSide> {
  const engine = await engineTable.postgres.start()
  const calling = await open(engine.url)
  const host = new ServerProcess(process.execPath, [program, 'althing', engine.url, '0'])
  host.start()
  const counters = openCounters(calling)
  return sideOf(
    `a host in another process, on ${engine.description}`,
    (id, method) => counters.call(id, method),
    async () => {
      await calling.close()
      await host.kill()
      await engine.stop()
    },
  )
}

/** A host on the embedded engine, in a process of its own. `entry` is the module that exports `open`. */
export async function startCounterHost(
  callers: 'over HTTP' | 'in the host',
  entry = 'althing',
): Promise<CounterSide> {
  const engine = await engineTable.file.start()
  const port = String((await reservePorts(1))[0])
  const side = await startHttpSide(`one process, every write synced to the disk, callers ${callers}`, {
    address: `127.0.0.1:${port}`,
    processes: [new ServerProcess(process.execPath, [program, entry, engine.url, port])],
    cleanUp: () => engine.stop(),
  })
  if (callers === 'over HTTP') return side
  return {
    ...side,
    async run(load) {
      const reply = await fetch(`http://127.0.0.1:${port}/load`, {
        method: 'POST',
        body: JSON.stringify(load),
      })
      if (!reply.ok) throw new Error(await reply.text())
      return (await reply.json()) as Counted
    },
  }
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
