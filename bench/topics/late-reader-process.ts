// Reads the topic `size` from an offset on, as fast as it can. It says when it has begun, and how many bytes it has whenever it is asked.
import { bytesCodec, open } from 'althing'

const [url = '', offset] = process.argv.slice(2)
const althing = await open(url)
const topic = althing.topics.open('size', { codec: bytesCodec })
let bytes = 0
process.on('message', () => process.send?.(bytes))
for await (const { data } of topic.read({ from: { offsets: { 0: Number(offset) } } })) {
  if (bytes === 0) process.send?.('begun')
  bytes += data.byteLength
}
