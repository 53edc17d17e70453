import { open } from 'althing'
import pino from 'pino'

const althing = await open('memory:', { logs: true, traces: { service: 'shop' } })
const logger = pino({}, althing.logs)

logger.info({ order: 7 }, 'paid')
console.log(`${logger.level} and worse are sent`)
await althing.close()
