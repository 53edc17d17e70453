// Revokes the lease of a host whose process has died, so that its actors move before the lease would expire.
//
// Reads rely on that lease, so suspicion is not enough. A monitor holds a silent connection, which a host never
// closes while it serves. The host is dead if its machine closes that connection cleanly and then refuses a new one.
// A firewall resets or drops a connection instead, and a host behind a proxy accepts no monitor. If a host died
// unobserved, only a process on its own machine can prove it, by binding its port.
import { bytesFromText } from '../../../core/base/bytes.ts'
import { errorText } from '../../../core/base/error-text.ts'
import { insist } from '../../../core/block/insist.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { Connection } from '../../../core/contracts/world.ts'
import { unreachableAdvice } from '../../../core/peers/peer-address.ts'
import type { ActorParts } from '../actor-parts.ts'
import type { LiveHost, View } from '../directory.ts'
import { addressOptions, dialHost, greet } from '../handshake.ts'
import { monitorName, hangUp } from '../wire.ts'

/** Each host monitors this many of the hosts after it, so that a few can die together. */
const monitoredCount = 3
const redialMs = { min: 250, max: 30_000 }
/** How many dials in a row fail before a warning. They take longer than a dead host's default lease. */
const reportedFailures = 6
/** A dying process may close its listener a moment after its connections. */
const probe = { count: 5, gapMs: 20, timeoutMs: 500 }

export class Monitors {
  readonly #parts: ActorParts
  readonly #self: string
  readonly #running = new Map<string, AbortController>()

  constructor(parts: ActorParts, self: string) {
    this.#parts = parts
    this.#self = self
  }

  viewChanged({ hosts }: View): void {
    const rank = hosts.findIndex(({ id }) => id === this.#self)
    const others = rank < 0 ? [] : [...hosts.slice(rank + 1), ...hosts.slice(0, rank)]
    this.#monitorOnly(others.slice(0, monitoredCount))
  }

  close(): void {
    this.#monitorOnly([])
  }

  #monitorOnly(hosts: readonly LiveHost[]): void {
    for (const [id, running] of this.#running) {
      if (hosts.some((host) => host.id === id)) continue
      this.#running.delete(id)
      running.abort()
    }
    for (const host of hosts) {
      if (this.#running.has(host.id)) continue
      const running = new AbortController()
      this.#running.set(host.id, running)
      void this.#monitor(host, running.signal)
    }
  }

  /** Stays connected to another host, and revokes its lease once it is surely dead, so its actors move early. */
  async #monitor(host: LiveHost, signal: AbortSignal): Promise<void> {
    const { world, store, kind } = this.#parts
    const fields = { actors: kind.name, address: host.tlsAddress ?? host.address }
    let failures = 0
    for (let gapMs = redialMs.min; !signal.aborted; gapMs = Math.min(redialMs.max, 2 * gapMs)) {
      try {
        const end = await dialHost(world, host, { signal }).then(
          (connection) => this.#hold(connection, host, signal),
          async (error: unknown) =>
            isRefusal(error) && (await this.#isPortFree(host)) ? 'gone' : Promise.reject(error),
        )
        failures = 0
        if (end !== 'turned-away') gapMs = redialMs.min
        if (end === 'gone' || (end === 'closed' && (await this.#refusesNewConnections(host, signal)))) {
          await insist(world, signal, () => store.revokeLease(host.lease))
          return world.logger.log('info', 'an actor host died; moving its actors to other hosts', fields)
        }
      } catch (error) {
        if (signal.aborted || isAlthingError(error, 'lease-not-found')) return
        const level = ++failures === reportedFailures ? 'warn' : 'debug'
        const advice = unreachableAdvice(fields.address, addressOptions)
        world.logger.log(level, 'cannot reach another actor host', {
          ...fields,
          error: errorText(error),
          advice,
        })
      }
      await pause(world, gapMs, signal)
    }
  }

  /** Keeps a monitor's connection open, and resolves with how it ended. `closed` is a clean close by the host. */
  #hold(
    connection: Connection,
    host: LiveHost,
    signal: AbortSignal,
  ): Promise<'turned-away' | 'broken' | 'closed'> {
    const name = bytesFromText(monitorName(connection.remoteAddress))
    const close = (): void => connection.close()
    const readWelcome = greet(this.#parts.world, connection, host, name)
    let isWelcome = false
    return new Promise((resolve) => {
      signal.addEventListener('abort', close)
      connection.handle({
        frame: (frame) => {
          const welcome = readWelcome(frame)
          isWelcome = typeof welcome === 'object'
          if (welcome === 'refused') close()
        },
        closed: (error) => {
          signal.removeEventListener('abort', close)
          if (!isWelcome || signal.aborted) resolve('turned-away')
          else resolve(error === undefined ? 'closed' : 'broken')
        },
      })
      if (signal.aborted) close()
    })
  }

  /** True if the host ran on this machine (the same network stack), and its port can now be bound. */
  async #isPortFree({ stackId, address, tlsAddress = address }: LiveHost): Promise<boolean> {
    const { network } = this.#parts.world
    if (stackId === undefined || stackId !== network.stackId?.()) return false
    // Without `peerKeys`, a secured network lets only nodes listen.
    const listener = await network.listen(tlsAddress, hangUp, { peerKeys: new Map() }).catch(() => undefined)
    await listener?.close()
    return listener !== undefined
  }

  async #refusesNewConnections(host: LiveHost, signal: AbortSignal): Promise<boolean> {
    const { world } = this.#parts
    for (let left = probe.count; left > 0 && !signal.aborted; left--) {
      try {
        hangUp(await dialHost(world, host, { signal, timeoutMs: probe.timeoutMs }))
      } catch (error) {
        if (isRefusal(error)) return true
      }
      await pause(world, probe.gapMs, signal)
    }
    return false
  }
}

function isRefusal(error: unknown): boolean {
  return isAlthingError(error) && error.details?.['isRefused'] === true
}
