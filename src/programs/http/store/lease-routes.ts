import { z } from 'zod'
import { durationField } from '../../../core/block/operation-fields.ts'
import { keyView } from './key-value-view.ts'
import * as answers from '../answers.ts'
import { jsonRoute, plainRoute, type Route } from '../../../server/http/route.ts'
import { callOptions, type StoreContext } from '../../../server/http/store-context.ts'
import { wholeField } from './store-choice.ts'

const grant = z.object({ lease: z.number().int(), ttlMs: z.number() })
const leaseParam = z.object({ id: wholeField.min(1) })

/** The HTTP routes that grant, renew, revoke and list leases. */
export function leaseRoutes(http: StoreContext): Route[] {
  return [
    jsonRoute({
      at: 'POST /api/v1/leases',
      id: 'grantLease',
      tag: 'leases',
      summary: 'Grants a lease',
      body: { json: z.strictObject({ ttl: durationField }), bytesMax: 1_024 },
      answer: { json: grant },
      handle: ({ body, signal }) => http.store.grantLease({ ttlMs: body.ttl }, callOptions(signal)),
    }),
    plainRoute({
      at: 'POST /api/v1/leases/{id}/keep-alive',
      id: 'keepLeaseAlive',
      tag: 'leases',
      summary: 'Renews a lease for its full TTL',
      params: leaseParam,
      answer: { json: grant },
      handle: ({ params, signal }) => http.store.keepLeaseAlive(params.id, callOptions(signal)),
    }),
    plainRoute({
      at: 'DELETE /api/v1/leases/{id}',
      id: 'revokeLease',
      tag: 'leases',
      summary: 'Revokes a lease and deletes its keys',
      params: leaseParam,
      answer: { json: z.object({ revision: z.number().int() }) },
      handle: ({ params, signal }) => http.store.revokeLease(params.id, callOptions(signal)),
    }),
    plainRoute({
      at: 'GET /api/v1/leases',
      id: 'listLeases',
      tag: 'leases',
      summary: 'Lists all leases with their keys',
      answer: { json: z.array(answers.lease) },
      handle: async ({ signal }) => {
        const leases = await http.store.leases(callOptions(signal))
        return leases.map((lease) => ({ ...lease, keys: lease.keys.map(keyText) }))
      },
    }),
  ]
}

function keyText(bytes: string): string {
  const { key, keyBase64 = '' } = keyView(bytes)
  return key ?? `base64:${keyBase64}`
}
