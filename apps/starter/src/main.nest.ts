import 'reflect-metadata'
import { Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { Althing, open, shutdown } from 'althing'
import { AlthingModule } from 'althing/nest'
import { althingUrl, host, port } from './settings.ts'
import { ShopController } from './shop-controller.nest.ts'
import { Shop } from './shop.ts'

const althing = await open(althingUrl)

@Module({
  // Answers /livez and /readyz, gives each request a deadline, and lets every provider inject Althing.
  imports: [AlthingModule.forRoot({ althing, health: {}, deadline: '10s' })],
  providers: [{ provide: Shop, inject: [Althing], useFactory: (althing: Althing) => new Shop(althing) }],
  controllers: [ShopController],
})
class AppModule {}

const app = await NestFactory.create(AppModule, { logger: ['fatal', 'error', 'warn'] })
await app.listen(port, host)
app.get(Shop).startWorker()
// On SIGTERM or Ctrl-C: finishes requests and jobs, then closes Althing.
shutdown({ althing, app })
console.log(`Listening on ${await app.getUrl()}`)
