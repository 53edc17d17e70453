import { type HttpServers, startHttp } from '../http-servers.ts'
import { type CounterSide, message, sideOf } from './counters.ts'

const posted = JSON.stringify(message)

/** Starts the processes, which answer `POST /counters/ID/METHOD`. */
export async function startHttpSide(description: string, servers: HttpServers): Promise<CounterSide> {
  const side = await startHttp(description, servers, '/counters/c0/get')
  return sideOf(
    description,
    (id, method) => side.post(`/counters/${id}/${method}`, method === 'append' ? posted : undefined),
    side.stop,
  )
}
