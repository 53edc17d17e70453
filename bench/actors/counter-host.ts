// A process that hosts counters and serves them over HTTP. Arguments: the module to import, the store's URL, a port.
import { createServer } from 'node:http'
import { openCounters } from './counter-actors.ts'
import { type CounterLoad, keepCalling } from './counters.ts'

const [entry, url, port] = process.argv.slice(2) as [string, string, string]
const { open } = (await import(entry)) as typeof import('althing')
const counters = openCounters(await open(url))
await counters.host()

async function answer(path: string, body: string): Promise<unknown> {
  const input: unknown = body === '' ? undefined : JSON.parse(body)
  if (path === '/load')
    return await keepCalling((id, method) => counters.call(id, method), input as CounterLoad)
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
