import { execFileSync } from 'node:child_process'
import { createServer } from 'node:http'
import { connect } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { open } from 'althing'
import { createGateway } from 'althing/traffic'

// A certificate to try it out, with its key.
const make =
  'req -x509 -newkey rsa:2048 -nodes -keyout - -out - -subj /CN=shop -addext subjectAltName=IP:127.0.0.1'
const pem = execFileSync('openssl', make.split(' '), { encoding: 'utf8', stdio: 'pipe' })

const shop = createServer((request, response) => response.end(request.headers['x-forwarded-proto']))
await new Promise<void>((resolve) => shop.listen(0, '127.0.0.1', resolve))

const althing = await open('memory:')
const { port } = shop.address() as AddressInfo
await althing.discovery.register({ service: 'shop', address: `127.0.0.1:${port}` })

const gateway = await createGateway(althing, {
  service: 'shop',
  listen: '127.0.0.1:0',
  tls: { certificates: [{ cert: pem, key: pem }] },
})

const client = connect(`https://${gateway.address}`, { ca: pem })
console.log(await text(client.request({ ':path': '/' }))) // https
console.log(client.alpnProtocol) // h2

client.close()
await gateway.close()
await althing.close()
shop.close()
