// A process that runs the workflow for each `POST /order/ID/run`. Arguments: the store's URL, a port.
import { createServer } from 'node:http'
import { open } from 'althing'

const [url, port] = process.argv.slice(2) as [string, string]
const althing = await open(url)
const orders = althing.workflows.open('order', async (workflow) => {
  let done = 0
  for (const name of ['reserve', 'charge', 'ship']) done += await workflow.step(name, () => 1)
  return done
})

createServer({ keepAliveTimeout: 600_000 }, (request, response) => {
  orders.run(null, { id: request.url?.split('/')[2] ?? '' }).then(
    (result) => response.end(JSON.stringify(result)),
    (error: unknown) => response.writeHead(500).end(String(error)),
  )
}).listen(Number(port), '127.0.0.1')
