import { Pool } from 'undici'
import { eventually, type ServerProcess } from '../test/engines/servers/server-process.ts'

export interface HttpServers {
  readonly address: string
  readonly processes: readonly ServerProcess[]
  /** Repeated until it succeeds, before the first call. */
  prepare?(): Promise<void>
  cleanUp(): unknown
}

/** Every side gets its requests from the same client. */
export interface HttpSide {
  /** Resolves with the number that the server answers. */
  post(path: string, json?: string): Promise<number>
  stop(this: void): Promise<void>
}

const headers = { 'content-type': 'application/json' }

/** Starts the processes, and waits until they answer `firstPath`. */
export async function startHttp(
  description: string,
  servers: HttpServers,
  firstPath: string,
): Promise<HttpSide> {
  const pool = new Pool(`http://${servers.address}`, { connections: 64, headersTimeout: 20_000 })
  const post: HttpSide['post'] = async (path, json) => {
    const { statusCode, body } = await pool.request({
      method: 'POST',
      path,
      ...(json !== undefined && { body: json, headers }),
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
      await post(firstPath)
    })
  } catch (cause) {
    await stop()
    throw new Error(servers.processes.map(({ log }) => log).join('\n'), { cause })
  }
  return { post, stop }
}
