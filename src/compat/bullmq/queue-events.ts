import { detached } from '../../core/base/async-context.ts'
import { pause } from '../../core/contracts/waiting.ts'
import { type QueueEvent, queueEvents } from '../../blocks/queues/queue-events.ts'
import { lacking, refuseUnknown } from './lacking.ts'
import { QueueBase, type QueueBaseOptions } from './queue-base.ts'
import type { BullHeader } from './stored-job.ts'
import { createDeferred } from '../../core/base/deferred.ts'

export interface QueueEventsOptions extends QueueBaseOptions {
  /** Default true. */
  readonly autorun?: boolean
  /** Go on after this event. Default: only what happens from now on. */
  readonly lastEventId?: string
}

const retryMs = 500

/** Tells what happens in a queue, whichever process does it. */
export class QueueEvents extends QueueBase {
  readonly opts: QueueEventsOptions
  readonly #watching = createDeferred<void>()
  #position: string | undefined
  #running: Promise<void> | undefined

  constructor(name: string, options: QueueEventsOptions) {
    super(name, options?.connection)
    refuseUnknown('QueueEvents', options, ['connection', 'autorun', 'lastEventId'])
    this.opts = options
    this.#position = options.lastEventId === '$' ? undefined : options.lastEventId
    this.#watching.promise.catch(() => {})
    this.on('newListener', (event: string) => {
      if (event === 'cleaned' || event === 'waiting-children')
        throw lacking(`the event ${event} of QueueEvents`)
    })
    if (options.autorun !== false) this.run().catch((error: unknown) => this.report(error))
  }

  /** Resolves when it is closed. */
  run(): Promise<void> {
    if (this.#running !== undefined) return Promise.reject(new Error('Queue events is already running.'))
    this.#running = detached(() => this.#run())
    this.#running.catch((error: unknown) => this.#watching.reject(error))
    return this.#running
  }

  /** From then on no event is missed. */
  override async waitUntilReady(): Promise<void> {
    await this.#watching.promise
  }

  async #run(): Promise<void> {
    const { althing, finder } = await this.dataWhenever()
    const signal = this.closingSignal
    while (!signal.aborted) {
      try {
        for await (const event of queueEvents(althing.raw, this.name, { after: this.#position, signal })) {
          this.#position = event.position
          if (event.type === 'watching') this.#watching.resolve()
          else this.#tell(event)
          const hasEnded = event.type === 'completed' || event.type === 'failed'
          if (hasEnded && this.listenerCount('drained') > 0) {
            const { waiting, prioritized, active } = await finder.counts()
            if (waiting + prioritized + active === 0) this.emit('drained', event.position)
          }
        }
      } catch (error) {
        if (signal.aborted) return
        this.report(error)
        await pause(althing.world, retryMs, signal)
      }
    }
  }

  #tell(event: QueueEvent): void {
    const { position } = event
    if (!('id' in event)) {
      if (event.type === 'missed') this.report(new Error(`events of queue ${this.name} were missed`))
      else this.emit(event.type, {}, position)
      return
    }
    const tell = (name: string, details: object = {}): void => {
      this.emit(name, { jobId: event.id, ...details }, position)
    }
    switch (event.type) {
      case 'added': {
        const { type = '', notBeforeMs = 0, atMs } = event.header as BullHeader
        tell('added', { name: type })
        return notBeforeMs > atMs ? tell('delayed', { delay: notBeforeMs }) : tell('waiting')
      }
      case 'active':
        return tell('active', { prev: 'waiting' })
      case 'progress':
        return tell('progress', { data: event.progress })
      case 'retrying': {
        if (event.failure.reason === 'worker-lost') return tell('stalled')
        return event.delayMs > 0
          ? tell('delayed', { delay: event.notBeforeMs })
          : tell('waiting', { prev: 'active' })
      }
      case 'completed':
        return this.#tellEnd(
          tell,
          { returnvalue: event.result ?? null, prev: 'active' },
          'completed',
          event.id,
        )
      case 'failed': {
        const { message } = event.failure
        if (event.failure.reason === 'failed')
          tell('retries-exhausted', { attemptsMade: String(event.attempts) })
        return this.#tellEnd(tell, { failedReason: message, prev: 'active' }, 'failed', event.id)
      }
      default:
        return tell('removed', { prev: event.type === 'purged' ? 'failed' : 'waiting' })
    }
  }

  /** `job.waitUntilFinished` listens for its own job alone. */
  #tellEnd(tell: (name: string, details: object) => void, details: object, name: string, id: string): void {
    tell(name, details)
    tell(`${name}:${id}`, details)
  }
}
