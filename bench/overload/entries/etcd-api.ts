import { type ClientHttp2Session, connect, type IncomingHttpHeaders } from 'node:http2'
import { frame } from '../../../src/interop/etcd/grpc/framing.ts'
import { methods } from '../../../src/engines/etcd/messages.ts'
import { keepRenewing, startLeader } from '../cluster-target.ts'
import { type Entry, timeoutMs } from '../entry.ts'

const keys = 2_000

export const entry: Entry = {
  description: `the newest of ${keys} keys, as a lock recipe reads it, through the leader's etcd API, on three nodes`,
  start: () => startLeader('etcd'),
  async connect(address, role) {
    const session = connect(`http://${address}`, { maxSessionMemory: 1_000 })
    const { put, range, leaseGrant, leaseKeepAlive } = methods
    const value = Buffer.alloc(16)
    await Promise.all(
      Array.from({ length: keys }, (_, key) =>
        call(session, put.path, put.encode({ key: `k${key}`, value })),
      ),
    )
    const id = role === 'greedy' ? 1n : 2n
    await call(session, leaseGrant.path, leaseGrant.encode({ id, ttl: 3 }))
    const renew = () => call(session, leaseKeepAlive.path, leaseKeepAlive.encode({ id }))
    const request = range.encode({ key: 'k', rangeEnd: 'l', limit: 1, sortOrder: 2, sortTarget: 2 })
    return {
      call: () => call(session, range.path, request),
      hasLostLease: keepRenewing(async () => leaseKeepAlive.decode(await renew()).ttl > 0),
    }
  },
}

/** gRPC's own client costs too much for each call to outrun the server. */
function call(session: ClientHttp2Session, path: string, message: Uint8Array): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = []
    let status: unknown
    const read = (headers: IncomingHttpHeaders): void => {
      status = headers['grpc-status']
    }
    session
      .request({
        ':method': 'POST',
        ':path': path,
        'content-type': 'application/grpc',
        'grpc-timeout': `${timeoutMs}m`,
      })
      .on('response', read)
      .on('trailers', read)
      .on('data', (chunk: Buffer) => chunks.push(chunk))
      .on('error', reject)
      .on('close', () =>
        status === '0'
          ? resolve(Buffer.concat(chunks).subarray(5))
          : reject({ code: `gRPC ${String(status)}` }),
      )
      .end(frame(message))
  })
}
