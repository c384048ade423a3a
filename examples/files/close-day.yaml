# Fetches the orders every night, totals them, and posts the total. docs/files.md explains how to install it.
name: close-day
schedule: {cron: 30 2 * * *, zone: Europe/Berlin}
inputs: {region: eu}
jobs:
  orders:
    kind: http
    args:
      url: https://shop.example.com/orders?region=${input.region}&until=${run.time}
      headers:
        Authorization: Bearer ${secret.shop}
  sum:
    after: orders
    kind: exec
    timeout: 10m
    args:
      program: sum-orders
      stdin: ${orders.body}
  book:
    after: sum
    kind: http
    args:
      url: https://books.example.com/days
      json:
        cents: ${sum.json.cents}
  alarm:
    after: {book: [failed, skipped]}
    kind: smtp
    args:
      to: ops@example.com
      subject: The day is not closed
      text: See ${run.url}
