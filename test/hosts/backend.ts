import type { Child } from '../processes/support/child.ts'
import { eventually, Hopeless } from '../processes/support/eventually.ts'
import type { Environment, Host } from './host.ts'
import type { PrivateNetwork } from './private-network.ts'

/** The servers of one engine, each on its own host. */
export interface Backend {
  readonly hosts: readonly string[]
  /** Creates the data and starts every server. Resolves with the environment that applications need. */
  install(network: PrivateNetwork): Promise<Environment>
  /** Starts one host's server on its existing data. */
  start(network: PrivateNetwork, name: string): Promise<unknown>
}

/** Starts a server, and resolves once it listens on `port`. */
export async function serve(
  host: Host,
  port: number,
  words: readonly string[],
  env?: Environment,
): Promise<Child> {
  const server = host.start(words, env)
  await eventually(`${words[0]} listens on ${port}`, () => {
    if (!server.isRunning) throw new Hopeless(`${words[0]} ended: ${server.lines.join('\n')}${server.errors}`)
    return host.shell(`ss -Htln sport = ${port}`) !== ''
  })
  return server
}
