require "rails_helper"

RSpec.describe "accounts", type: :request do
  before { post accounts_url, params: { name: "ann" } }

  it "opens an account" do
    expect(response).to redirect_to(account_url(Account.last))
  end

  it "deposits" do
    Account.last.update!(balance: 100)
    post deposits_url, params: { amount: 10 }, as: :json
    expect(Account.last.balance).to eq(110)
  end
end
