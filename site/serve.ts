// Serves a built site to this machine only.
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { serve } from '@hono/node-server'
import { serveStatic } from '@hono/node-server/serve-static'
import { Hono } from 'hono'

export interface SiteServer {
  readonly url: string
  close(): Promise<void>
}

/** Port 0 takes a free one. */
export async function serveSite(folder: string, port: number): Promise<SiteServer> {
  const app = new Hono()
    // Pages link relatively, so the address of a folder must end with a slash.
    .get('/:folder{[\\w/-]*\\w}', (context) => context.redirect(`/${context.req.path.replace(/^\/+/, '')}/`))
    .use(serveStatic({ root: folder }))
  const server = serve({ fetch: app.fetch, hostname: '127.0.0.1', port, overrideGlobalObjects: false })
  await once(server, 'listening')
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`,
    close: () => new Promise((resolve) => server.close(() => resolve())),
  }
}
