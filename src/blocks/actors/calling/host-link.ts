import { detached } from '../../../core/base/async-context.ts'
import { bytesFromText } from '../../../core/base/bytes.ts'
import { errorText } from '../../../core/base/error-text.ts'
import { TransientMap } from '../../../core/base/transient.ts'
import { untilTickMs } from '../../../core/contracts/beat.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { formatTraceparent } from '../../../core/contracts/trace-context.ts'
import type { Connection, Timer, World } from '../../../core/contracts/world.ts'
import type { LiveHost } from '../directory.ts'
import { dialHost, greet } from '../handshake.ts'
import {
  answers,
  Channel,
  errorOfWire,
  keepSecondFlag,
  messageJson,
  type ReadWelcome,
  refusalOfWire,
  requestFlags,
  type WireReply,
} from '../wire.ts'
import type { Call } from './call.ts'

const checkMs = 1_000
/** A connection is closed after this many checks without a frame. So idle ones end before the host ends them. */
const maxSilentChecks = 5
const redialMs = 100
const maxQueuedBytes = 128 * 1024 * 1024

/** A caller's connection to one actor host. It is opened when a call needs it, and closed when idle or silent. */
export class HostLink {
  /** Why the last connection failed. Cleared once the next one is established. */
  trouble: string | undefined
  readonly #world: World
  readonly #caller: Uint8Array
  readonly #host: LiveHost
  readonly #sent = new TransientMap<number, Call>()
  /** Calls wait for the host's welcome. By then the host has closed our older connections, so order is kept. */
  #unsent: { readonly call: Call; readonly json: string }[] = []
  #dial: AbortController | undefined
  #connection: Connection | undefined
  #channel: Channel | undefined
  #check: Timer | undefined
  #silentChecks = 0
  #receivedBytes = 0
  #dialAtMs = 0

  constructor(world: World, caller: string, host: LiveHost) {
    this.#world = world
    this.#caller = bytesFromText(caller)
    this.#host = host
  }

  send(call: Call, partition: number, token: number, leftMs: number): void {
    if (this.#dial === undefined && this.#world.clock.monotonicMs() < this.#dialAtMs) return call.again(false)
    if ((this.#connection?.queuedBytes ?? 0) > maxQueuedBytes) {
      const message = `the actor host at ${this.#host.address} is not reading calls fast enough; retry later`
      return call.refuse(refusal('overloaded', message))
    }
    let json: string
    try {
      json = requestJson(call, partition, token, leftMs)
    } catch (error) {
      return call.refuse(error)
    }
    if (this.#channel !== undefined) {
      // The host had no reason to send anything while no call was in flight.
      if (this.#sent.size === 0) this.#silentChecks = 0
      this.#sent.set(call.number, call)
      this.#channel.send(json)
    } else {
      this.#unsent.push({ call, json })
      if (this.#dial === undefined) detached(() => void this.#connect())
    }
  }

  /** Closes the connection, and returns all calls to the caller for a resend. */
  close(trouble?: string): void {
    const connection = this.#connection
    this.#dial?.abort()
    this.#check?.cancel()
    this.#dial = undefined
    this.#connection = undefined
    this.#channel = undefined
    connection?.close()
    this.trouble = trouble
    if (trouble !== undefined) this.#dialAtMs = this.#world.clock.monotonicMs() + redialMs
    for (const [, call] of this.#sent.entries()) call.again(true)
    this.#sent.clear()
    for (const { call } of this.#unsent.splice(0)) call.again(false)
  }

  async #connect(): Promise<void> {
    const dial = new AbortController()
    this.#dial = dial
    this.#silentChecks = 0
    this.#checkLater()
    try {
      const connection = await dialHost(this.#world, this.#host, { signal: dial.signal })
      if (dial.signal.aborted) return connection.close()
      this.#connection = connection
      const readWelcome = greet(this.#world, connection, this.#host, this.#caller)
      connection.handle({
        frame: (frame) => {
          if (dial.signal.aborted) return
          this.#silentChecks = 0
          if (this.#channel !== undefined) this.#onReplies(this.#channel.read(frame))
          else this.#onWelcome(connection, readWelcome(frame))
        },
        closed: (error) => {
          if (!dial.signal.aborted) this.close(error?.message ?? 'it closed the connection')
        },
      })
    } catch (error) {
      if (!dial.signal.aborted) this.close(errorText(error))
    }
  }

  #onWelcome(connection: Connection, welcome: ReturnType<ReadWelcome>): void {
    if (welcome === 'pending') return
    if (welcome === 'refused')
      return this.close('the handshake failed; another process may be using that address')
    this.#channel = new Channel(connection, this.#world.timers, 'caller', welcome.key)
    this.trouble = undefined
    for (const { call, json } of this.#unsent.splice(0)) {
      if (call.isOver) continue
      this.#sent.set(call.number, call)
      this.#channel.send(json)
    }
  }

  #onReplies(replies: readonly (readonly unknown[])[] | undefined): void {
    if (replies === undefined) return this.close('it sent a malformed message')
    for (const [number, answer, value] of replies as readonly WireReply[]) {
      const call = this.#sent.get(number)
      if (call === undefined) continue
      this.#sent.delete(number)
      if (answer === answers.succeeded) call.deliver(value)
      else if (answer === answers.failed) call.fail(errorOfWire(value))
      else if (answer === answers.refused) call.refuse(refusalOfWire(value))
      else call.again(answer !== answers.again)
    }
  }

  #checkLater(): void {
    this.#check = this.#world.timers.after(untilTickMs(this.#world.clock, checkMs), () => {
      // A large reply on a slow network is not silence.
      const receivedBytes = this.#connection?.receivedBytes ?? 0
      if (receivedBytes > this.#receivedBytes) this.#silentChecks = 0
      this.#receivedBytes = receivedBytes
      const isAwaited = this.#sent.size + this.#unsent.length > 0
      if (++this.#silentChecks > maxSilentChecks)
        return this.close(isAwaited ? 'it stopped responding' : undefined)
      if (isAwaited) this.#channel?.ping()
      this.#checkLater()
    })
  }
}

/** Serializes a `WireRequest`, in which 0 means absent. `flags` also carries how many seconds the key is kept. */
function requestJson(call: Call, partition: number, token: number, leftMs: number): string {
  const input = messageJson('input', call.input)
  const trace = call.operation?.context
  const keyFlags = requestFlags.keepsKey + keepSecondFlag * Math.ceil((call.keepMs ?? 0) / 1_000)
  const flags = (call.isRepeat ? requestFlags.isRepeat : 0) + (call.key === undefined ? 0 : keyFlags)
  const key = call.key === undefined ? 0 : JSON.stringify(call.key)
  return (
    `[${call.number},${partition},${token},${JSON.stringify(call.id)},${JSON.stringify(call.method)},${key},` +
    `${flags},${Math.ceil(leftMs)},${trace === undefined ? 0 : `"${formatTraceparent(trace)}"`}` +
    `${input === '' ? '' : ','}${input}]`
  )
}
