// A process that hosts counters and serves them over HTTP. Arguments: the module to import, the store's URL, a port.
import { createServer } from 'node:http'
import { openCounters } from './counter-actors.ts'
import { type Counted, type CounterLoad, keepCalling } from './counters.ts'

const [entry, url, port] = process.argv.slice(2) as [string, string, string]
const { open } = (await import(entry)) as typeof import('althing')
// Release 0.7 behaves like this version only with its setting.
const althing = await open(url, { compatibility: '0.7' })
const counters = openCounters(althing)
await counters.host()

const sliceMs = 250
const receipts = {
  key: '/althing/actors/counters/receipts/',
  end: '/althing/actors/counters/receipts0',
  limit: 1,
}

/** Runs the load in slices. Between them, off the clock, it drops the receipts once there are over 4,000. */
async function runLoad(load: CounterLoad): Promise<Counted> {
  const total = { calls: 0, ms: 0 }
  while (total.ms < load.ms) {
    const { calls, ms } = await keepCalling((id, method) => counters.call(id, method), {
      ...load,
      ms: Math.min(sliceMs, load.ms),
    })
    total.calls += calls
    total.ms += ms
    const { count, kvs } = await althing.raw.range(receipts)
    if (count > 4_000 && kvs[0] !== undefined) await althing.raw.revokeLease(kvs[0].lease)
  }
  return total
}

async function answer(path: string, body: string): Promise<unknown> {
  const input: unknown = body === '' ? undefined : JSON.parse(body)
  if (path === '/load') return await runLoad(input as CounterLoad)
  const [, , id, method] = path.split('/')
  return await counters.call(id as string, method as 'append', input)
}

createServer({ keepAliveTimeout: 600_000 }, (request, response) => {
  let body = ''
  request.setEncoding('utf8').on('data', (text: string) => (body += text))
  request.on('end', () => {
    answer(request.url ?? '', body).then(
      (result) => response.end(JSON.stringify(result)),
      (error: unknown) => response.writeHead(500).end(String(error)),
    )
  })
}).listen(Number(port), '127.0.0.1')
