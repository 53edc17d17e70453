import {
  BadRequestException,
  Body,
  Controller,
  Get,
  HttpCode,
  Inject,
  NotFoundException,
  Param,
  Post,
} from '@nestjs/common'
import { isName, notAnItem, notAnOrder, notOpen, type Order, parseOrder } from './order.ts'
import { type Sales, Shop } from './shop.ts'

@Controller()
export class ShopController {
  @Inject(Shop) private readonly shop!: Shop

  @Post('orders')
  @HttpCode(202)
  async place(@Body() body: unknown): Promise<Order> {
    const order = parseOrder(body)
    if (order === undefined) throw new BadRequestException(notAnOrder)
    await this.shop.place(order)
    return order
  }

  @Post('orders/:id/packed')
  @HttpCode(202)
  async markPacked(@Param('id') id: string): Promise<{ id: string }> {
    if (!isName(id) || !(await this.shop.markPacked(id))) throw new NotFoundException(notOpen)
    return { id }
  }

  @Get('sales/:item')
  salesOf(@Param('item') item: string): Promise<Sales> {
    if (!isName(item)) throw new BadRequestException(notAnItem)
    return this.shop.salesOf(item)
  }
}
