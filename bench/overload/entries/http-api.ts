import { keepRenewing, startLeader } from '../cluster-target.ts'
import type { Entry } from '../entry.ts'
import { httpClient } from '../http-client.ts'

export const entry: Entry = {
  description: "transactions of 100 puts through the leader's HTTP API, on three nodes",
  start: () => startLeader('http'),
  async connect(address, role) {
    const post = (path: string, value: object) =>
      fetch(`http://${address}/api/v1/${path}`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(value),
      })
    const { lease } = (await (await post('leases', { ttl: '3s' })).json()) as { lease: number }
    const body = JSON.stringify({
      then: Array.from({ length: 100 }, (_, key) => ({ op: 'put', key: `k${key}`, value: 'text' })),
    })
    const request = `POST /api/v1/txn HTTP/1.1\r\nhost: ${address}\r\ncontent-type: application/json\r\ncontent-length: ${body.length}\r\n\r\n${body}`
    return {
      ...httpClient(address, role, () => request),
      hasLostLease: keepRenewing(async () => (await post(`leases/${lease}/keep-alive`, {})).ok),
    }
  },
}
