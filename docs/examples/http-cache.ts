import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { open } from 'althing'
import { createHttpCache } from 'althing/cache'

const althing = await open('memory:')
const pages = createHttpCache({ cache: althing.caches.open('pages') })

const server = createServer((request, response) => {
  pages.middleware(request, response, () => {
    console.log('make', request.url)
    response.setHeader('cache-control', 'public, max-age=60, stale-while-revalidate=600')
    response.end('<h1>News</h1>')
  })
})
await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))

const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/news`
await Promise.all([fetch(url), fetch(url), fetch(url)]) // make /news
console.log((await fetch(url)).headers.get('cache-status')) // althing; hit

server.closeAllConnections()
server.close()
await althing.close()
