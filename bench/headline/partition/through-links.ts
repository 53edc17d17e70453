// Loaded into a node before its own code: connections to the port of another node go to that of the link between the two, which can be cut. The nodes know
// nothing of it, nor do the clients to which they tell each other's addresses. `LINKS`: pairs of ports, as JSON.
import { Socket } from 'node:net'

const links = new Map(JSON.parse(process.env['LINKS'] ?? '[]') as [number, number][])
const connect = Socket.prototype.connect as (this: Socket, ...args: unknown[]) => Socket

Socket.prototype.connect = function connectThroughLink(this: Socket, ...args: unknown[]): Socket {
  // `net.connect` hands on its arguments as one list, whose first is an object.
  const [first] = args
  const options = (Array.isArray(first) ? first[0] : first) as { port?: number | string } | undefined
  const link = links.get(Number(options?.port))
  if (options !== undefined && link !== undefined) options.port = link
  return connect.apply(this, args)
} as typeof Socket.prototype.connect
