import type { Credentials } from '../../../cluster/access/access-control.ts'
import type { Store } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { TlsOptions } from '../../../world/tls-options.ts'
import { ClusterReceiver } from './cluster-receiver.ts'
import { backEndOf, HttpReceiver, type Receiver, type Signal } from './otlp-receiver.ts'
import { Outbox, type OutboxStats } from './outbox.ts'
import { openedStores } from '../../../core/block/opened-store.ts'

export interface OutgoingOptions {
  /** Where it is a cluster's, its nodes take what is sent. */
  readonly store: Store
  readonly world: World
  /** URL of a back end that takes OpenTelemetry's protocol. Default: `$ALTHING_OTLP` or `$OTEL_EXPORTER_OTLP_ENDPOINT`, else none. */
  readonly to?: string | undefined
  /** What the nodes are shown, as for the store. */
  readonly credentials?: Credentials | undefined
  readonly tls?: TlsOptions | undefined
}

/** What a program sends of one kind: to the nodes of its cluster, and to the user's own back end. */
export class Outgoing<T> {
  /** Any node of the cluster; absent where the store has none. */
  readonly nodes: Receiver | undefined
  readonly #receivers: readonly Receiver[]
  readonly #outboxes: readonly Outbox<T>[]
  readonly #store: Store
  /** For the consoles of this process, which start after the store has opened. */
  readonly #toConsoles: Outbox<T>

  /** Throws `invalid-argument`. */
  constructor(
    options: OutgoingOptions,
    signal: Signal,
    encode: (items: readonly T[], isForNodes: boolean) => Uint8Array,
  ) {
    const { store, world, to, credentials, tls } = options
    const backEnd = backEndOf(to, signal)
    if (hasNodes(store))
      this.nodes = new ClusterReceiver({ world, addresses: () => store.addresses, credentials, tls })
    this.#receivers = [this.nodes, backEnd === undefined ? undefined : new HttpReceiver(backEnd)].filter(
      (receiver) => receiver !== undefined,
    )
    const sendTo =
      (receiver: Receiver) =>
      async (items: readonly T[]): Promise<void> =>
        void (await receiver.post(
          `/v1/${signal}`,
          encode(items, receiver === this.nodes),
          'application/x-protobuf',
        ))
    this.#outboxes = this.#receivers.map(
      (receiver) => new Outbox<T>({ world, what: signal, send: sendTo(receiver) }),
    )
    this.#store = store
    const send = async (items: readonly T[]): Promise<void> => {
      for (const take of openedStores.get(store)?.collectors ?? []) await take(signal, encode(items, true))
    }
    this.#toConsoles = new Outbox<T>({ world, what: signal, send })
  }

  /** Of the nodes first, then of the back end. */
  get stats(): readonly OutboxStats[] {
    return this.#outboxes.map(({ stats }) => stats)
  }

  /** Returns at once. */
  add(items: readonly T[]): void {
    for (const outbox of this.#outboxes) outbox.add(items)
    if (openedStores.get(this.#store)?.collectors !== undefined) this.#toConsoles.add(items)
  }

  /** Sends what still waits. */
  async close(): Promise<void> {
    await Promise.all([...this.#outboxes, this.#toConsoles].map((outbox) => outbox.close()))
    await Promise.all(this.#receivers.map((receiver) => receiver.close()))
  }
}

function hasNodes(store: Store): store is Store & { readonly addresses: readonly string[] } {
  return 'addresses' in store
}
