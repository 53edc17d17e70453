import 'reflect-metadata'
import type { IncomingMessage } from 'node:http'
import { Body, Controller, Get, HttpCode, Inject, Injectable, Module, Param, Post } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { Althing, open, shutdown } from 'althing'
import type { Delivery, Queue } from 'althing/messaging'
import { AlthingModule, Cached, Cron, Idempotent, InjectQueue, Locked, Process } from 'althing/nest'

type Order = { id: string; item: string }
const port = Number(process.env['PORT'] ?? 3000)
const user = ({ headers }: Pick<IncomingMessage, 'headers'>) => headers['x-user']?.toString()

@Controller()
class Shop {
  @Inject(Althing) private readonly althing!: Althing
  @InjectQueue('orders') private readonly orders!: Queue<Order>

  @Get('products/:id')
  @Cached('products')
  async product(@Param('id') id: string) {
    return { id, euros: 20 }
  }

  @Post('orders')
  @HttpCode(202)
  @Idempotent({ caller: user })
  async order(@Body() order: Order) {
    return { job: (await this.orders.add(order)).id }
  }

  @Post('accounts/:id/deposits')
  @Locked((id: string) => `accounts/${id}`)
  async deposit(@Param('id') id: string) {
    // One atomic step, so it stays right if the lock is lost.
    const balance = await this.althing.store.update(`accounts/${id}`, (now) => Number(now ?? 0) + 1)
    return { balance }
  }
}

@Injectable()
class Receipts {
  @Inject(Althing) private readonly althing!: Althing

  @Process('orders', { concurrency: 10 })
  async write({ data, fence }: Delivery<Order>) {
    await this.althing.store.put(`receipts/${data.id}`, data.item, { fence })
  }

  @Cron({ name: 'report', schedule: '@daily' })
  report() {
    console.log('a new day')
  }
}

@Module({
  imports: [
    AlthingModule.forRootAsync({
      useFactory: async () => ({
        althing: await open(process.env['ALTHING_URL'] ?? 'file:./data', {
          traces: { service: 'shop' },
        }),
        limit: { calls: 1_000, every: '1m', shared: true, by: user },
        deadline: '30s',
        health: {},
      }),
    }),
    AlthingModule.forFeature({ queues: { orders: {} }, caches: { products: { ttl: '5m' } } }),
  ],
  controllers: [Shop],
  providers: [Receipts],
})
class App {}

const app = await NestFactory.create(App)
const althing = app.get(Althing)
shutdown({ althing, app })
await app.listen(port, '127.0.0.1')
await althing.discovery.register({ service: 'shop', address: `127.0.0.1:${port}` })
