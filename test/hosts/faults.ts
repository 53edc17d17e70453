import assert from 'node:assert'
import { effort } from '../levels/level.ts'
import { pause } from '../processes/support/eventually.ts'
import type { Deployment } from './deployment.ts'
import type { PrivateNetwork } from './private-network.ts'

export interface Fault {
  readonly name: string
  /** Resolves when the network works again. */
  run(deployment: Deployment): Promise<void>
}

/** At the long level, leases expire and retries back off. */
const outageMs = effort(3_000, 20_000)

/** `isTotal`: some block cannot work meanwhile, which proves that the fault has an effect. */
function outage(name: string, isTotal: boolean, inject: (network: PrivateNetwork) => void): Fault {
  return {
    name,
    async run(deployment) {
      inject(deployment.network)
      deployment.beginFaultRound()
      await pause(outageMs)
      assert(!isTotal || deployment.failing().length > 0, `"${name}" had no effect`)
      deployment.network.heal()
    },
  }
}

export const isolate = (host: string): Fault =>
  outage(`isolate ${host}`, true, (network) => network.cut([host]))

export const dropInbound = (host: string): Fault =>
  outage(`drop packets to ${host}`, true, (network) => network.drop(network.names, [host]))

export const dropOutbound = (host: string): Fault =>
  outage(`drop packets from ${host}`, true, (network) => network.drop([host], network.names))

export const cutPair = (one: string, other: string): Fault =>
  outage(`cut ${one} from ${other}`, false, (network) => network.cut([one], [other]))

export const throttle = (host: string): Fault =>
  outage(`limit ${host} to 32 kbit/s`, false, (network) => network.throttle(host, 32))

export const forget: Fault = {
  name: 'forget all connections',
  async run({ network }) {
    const counts = network.names.map((name) => network.forget(name))
    assert(Math.max(...counts) > 0, 'no connection was found')
  },
}

/** The host stays off until its clients have dialled the old address again. */
export const move = (host: string): Fault => ({
  name: `move ${host}`,
  async run(deployment) {
    await deployment.network.powerOff(host)
    await pause(effort(4_000, outageMs))
    await deployment.network.replace(host)
    await deployment.start(host)
  },
})
