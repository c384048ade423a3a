# offer.yaml runs this file after its sleep, so the list of buyers is read at that time.
name: tea-invoice
jobs:
  emails:
    each: {file: bought.csv, id: order, empty: ok}
    uses: smtp/shop
    kind: smtp
    args:
      from: Tea Shop <invoices@example.com>
      to: ${row.email}
      subject: Your invoice ${row.order}
      text: Thank you for your order. The invoice is attached.
      attachments:
        - !file invoices/${row.order}.pdf
