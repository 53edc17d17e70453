import { type StoreCapabilities, storeLimits } from '../../core/contracts/store.ts'

/** A message beside its data: the subject, the headers of the protocol. */
export const protocolBytes = 1_024
/** Of a message: the form of keys, comparisons and the message itself beside the bytes that count against the limits. */
const formBytes = 32 * 1024
/** A snapshot is written in chunks of up to so many bytes. */
export const minPayloadBytes = 320 * 1024

/** The stream's own settings overrule the server's `sync_interval`. */
export function skipsSync(config: Readonly<Record<string, unknown>>): boolean {
  return config['storage'] === 'memory' || config['persist_mode'] === 'async'
}

/**
 * The guarantees of the engine on these servers. A server that does not sync before it acknowledges can lose acknowledged writes when its power fails, and then repeats revisions. So it has neither
 * durability nor fencing, unless the user says that it syncs.
 */
export function natsCapabilities(
  maxMessageBytes: number,
  { syncAlways, replicas }: { readonly syncAlways: boolean; readonly replicas: number },
): StoreCapabilities {
  const maxBytes = maxMessageBytes - formBytes
  return {
    linearizable: true,
    durability: syncAlways ? (replicas >= 3 ? 'quorum-disk' : 'disk') : 'memory',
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
