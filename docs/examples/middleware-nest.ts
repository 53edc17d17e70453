import 'reflect-metadata'
import { Controller, Get, Inject, Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { Althing, open } from 'althing'
import { AlthingModule } from 'althing/nest'

const althing = await open('memory:')

@Controller()
class Visits {
  @Inject(Althing) private readonly althing!: Althing

  @Get()
  async count(): Promise<string> {
    return `visit ${await this.althing.counters.add('visits')}`
  }
}

@Module({ imports: [AlthingModule.forRoot({ althing, deadline: '10s' })], controllers: [Visits] })
class App {}

const app = await NestFactory.create(App, { logger: false })
await app.listen(0, '127.0.0.1')
console.log(await (await fetch(await app.getUrl())).text()) // visit 1
await app.close()
await althing.close()
