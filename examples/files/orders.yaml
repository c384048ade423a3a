# Sends an invoice for each new paid order in orders.csv. Start "heddle dev --allow-run .", and then: heddle run orders.yaml
name: invoices
schedule: {cron: '*/5 * * * *'}
each: {file: orders.csv, id: order, where: {status: paid}}
jobs:
  invoice:
    kind: smtp
    args:
      from: Tea Shop Billing <billing@shop.example.com>
      to: ${row.email}
      subject: Your invoice ${row.order}
      text: Thank you for your order. The invoice is attached.
      attachments:
        - !file invoices/${row.order}.pdf
  alarm:
    after: {invoice: failed}
    kind: smtp
    args:
      from: Heddle <heddle@shop.example.com>
      to: team@example.com
      subject: The invoice ${row.order} was not sent
      text: See ${run.url}
