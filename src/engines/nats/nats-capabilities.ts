import { type StoreCapabilities, storeLimits } from '../../core/contracts/store.ts'

/** The overhead of a NATS message: its subject and protocol headers. */
export const protocolBytes = 1_024
/** The room that a message needs for encoding, beyond the bytes that count against the limits. */
const encodingBytes = 32 * 1024
/** The smallest `max_payload` that fits a snapshot's chunks. */
export const minPayloadBytes = 320 * 1024

/** Whether the stream's own settings overrule the server's `sync_interval`. */
export function skipsSync(config: Readonly<Record<string, unknown>>): boolean {
  return config['storage'] === 'memory' || config['persist_mode'] === 'async'
}

/**
 * The guarantees of a NATS store. A server that does not sync can lose acknowledged writes in a power failure, and
 * then repeats revisions. So it has neither durability nor fencing, unless the user says that it syncs.
 */
export function natsCapabilities(
  maxMessageBytes: number,
  { syncAlways, replicas }: { readonly syncAlways: boolean; readonly replicas: number },
): StoreCapabilities {
  const maxBytes = maxMessageBytes - encodingBytes
  const syncedDurability = replicas >= 3 ? 'quorum-disk' : 'disk'
  return {
    linearizable: true,
    durability: syncAlways ? syncedDurability : 'memory',
    leaseSurvivesFailover: true,
    timeAuthority: 'server',
    leaseExpiryResolutionMs: 2_000,
    fencing: syncAlways,
    watchResume: true,
    exactlyOnce: true,
    ...(!syncAlways && {
      remedy:
        "set 'sync_interval: always' on the NATS servers, use file streams without 'persist_mode: async', and add ?sync=always to the URL",
    }),
    limits: {
      ...storeLimits,
      valueBytesMax: Math.min(storeLimits.valueBytesMax, maxBytes - storeLimits.keyBytesMax),
      txnBytesMax: Math.min(storeLimits.txnBytesMax, maxBytes),
    },
  }
}
