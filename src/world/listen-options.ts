// In a worker of `node:cluster` (and of pm2), a plain `listen` shares one socket with all workers, even on port 0.
import type { ListenOptions } from 'node:net'

/** For an address at which callers expect this very process. */
export function ownPort(host: string, port: number): ListenOptions {
  return { host, port, exclusive: true }
}

/** For an address at which any worker may answer. Port 0 still gives each listener its own. */
export function sharedPort(host: string, port: number): ListenOptions {
  return { host, port, exclusive: port === 0 }
}
