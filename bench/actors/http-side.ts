import { Pool } from 'undici'
import { eventually, type ServerProcess } from '../../test/engines/servers/server-process.ts'
import { type CallCounter, type CounterSide, message, sideOf } from './counters.ts'

interface HttpServers {
  readonly address: string
  readonly processes: readonly ServerProcess[]
  /** Repeated until it succeeds, before the first call. */
  prepare?(): Promise<void>
  cleanUp(): unknown
}

const posted = { body: JSON.stringify(message), headers: { 'content-type': 'application/json' } }

/** Starts the processes. Every side gets the same requests from the same client: `POST /counters/ID/METHOD`. */
export async function startHttpSide(description: string, servers: HttpServers): Promise<CounterSide> {
  const pool = new Pool(`http://${servers.address}`, { connections: 64, headersTimeout: 20_000 })
  const call: CallCounter = async (id, method) => {
    const path = `/counters/${id}/${method}`
    const { statusCode, body } = await pool.request({
      method: 'POST',
      path,
      ...(method === 'append' && posted),
    })
    const text = await body.text()
    if (statusCode !== 200) throw new Error(`${description} answered ${statusCode}: ${text}`)
    return Number(text)
  }
  const stop = async (): Promise<void> => {
    await pool.destroy()
    for (const each of servers.processes) await each.kill()
    await servers.cleanUp()
  }
  for (const each of servers.processes) each.start()
  try {
    await eventually(`${description} serves`, 60_000, async () => {
      await servers.prepare?.()
      await call('c0', 'get')
    })
  } catch (cause) {
    await stop()
    throw new Error(servers.processes.map(({ log }) => log).join('\n'), { cause })
  }
  return sideOf(description, call, stop)
}
